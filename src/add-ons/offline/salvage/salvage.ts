/**
 * Makes a backup from the data of a member that cannot start: the newest readable state, plus the
 * log entries that follow it without a gap. Entries after a gap were applied to a state that is now
 * unknown, so they are listed in a separate file. The member's directories are not changed.
 */

import type { Disk } from "../../../base/disk.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { LogIndex } from "../../../base/ids.ts";
import type { Logger } from "../../../base/logger.ts";
import { logBeforeRestoreText } from "../../../server/directory/mixed-data.ts";
import { openState } from "../../../server/state/open-state.ts";
import type { State } from "../../../server/state/state.ts";
import type { Backend } from "../../../storage/backend/index.ts";
import { loadEntries, type PlacedEntry } from "../../../storage/wal/index.ts";
import { rejectWith } from "../data-directory.ts";
import { committedOf, entriesAfter } from "./history.ts";
import { readLinks, type StoreLinks, type StorePosition } from "./links.ts";
import { type MemberLog, outlineOf, readMemberLog } from "./member-log.ts";
import { type Loss, type RebuildOptions, rebuild } from "./rebuild.ts";
import { type Certainty, ReplayStoppedError, replay } from "./replay.ts";
import { inDoubtPath, makeReport, type SalvageReport } from "./report.ts";
import { findStates, isUnusable, type StateSources, stateHeader, stateOfFile } from "./states.ts";
import { writeBackup } from "./write-backup.ts";

export interface SalvageOptions extends StateSources {
  readonly dataDirectory: string;
  readonly walDirectory: string;
  /** The backup's path, which must not exist. The in-doubt file is written next to it. */
  readonly output: string;
  readonly outputDisk: Disk;
  readonly logger: Logger;
}

/** There is nothing that a backup could be made of. */
export class NothingToSalvageError extends EtcdError {
  constructor(message: string) {
    super("nothing-to-salvage", GrpcCode.DataLoss, message);
    this.name = "NothingToSalvageError";
  }
}

/** A state, and what the log adds to it. */
interface Base {
  readonly state: State;
  /** Makes the same state once more: an entry that fails half way spoils it. */
  readonly again: () => Promise<State>;
  readonly entries: readonly PlacedEntry[];
}

/** The state with what the log has added. */
export interface Salvaged {
  readonly state: State;
  readonly entries: readonly PlacedEntry[];
  readonly certain: Certainty;
  /** Set if the state was rebuilt from a damaged store. */
  readonly loss:
    | (Loss & Pick<StoreLinks, "terms"> & { /** Whole files or blocks of it were gone. */ readonly recovered: boolean })
    | undefined;
}

/** @throws NothingToSalvageError, StoreUnusableError, the disks' errors. Leaves no output then */
export async function salvage(options: SalvageOptions): Promise<SalvageReport> {
  const log = await readMemberLog(options);
  const work = new Salvage(options, log);
  try {
    const salvaged = await work.run();
    if (salvaged === undefined) {
      const seen = [...work.found, ...log.holes.map(({ path, what }) => `${path}: ${what}`)];
      const where = `${options.dataDirectory} and ${options.walDirectory}`;
      throw new NothingToSalvageError(
        `nothing can be saved from ${where}: ${seen.length === 0 ? "there is no member's data" : seen.join("; ")}`,
      );
    }
    await writeBackup(salvaged.state, options.outputDisk, options.output, options);
    try {
      return await makeReport(options, log, salvaged, work.found);
    } catch (error) {
      // Without the report, the backup's completeness is unknown.
      for (const path of [options.output, inDoubtPath(options.output)]) await options.outputDisk.remove(path);
      throw error;
    }
  } finally {
    await work.close();
  }
}

class Salvage {
  /** What was wrong with the states, one line each. */
  readonly found: string[] = [];
  readonly #options: SalvageOptions;
  readonly #log: MemberLog;
  readonly #open = new Set<State>();
  /** Paths of the stores in which nothing was wrong. */
  readonly #opened = new Set<string>();

  constructor(options: SalvageOptions, log: MemberLog) {
    this.#options = options;
    this.#log = log;
  }

  async run(): Promise<Salvaged | undefined> {
    const { disk, dataDirectory, scratch } = this.#options;
    const { stores, files } = await findStates(disk, [`${dataDirectory}/member/snap`, ...this.#log.setAside.map((one) => `${one}/snap`)]);
    const damaged: string[] = [];
    let best: Base | undefined;
    for (const path of stores) {
      const base = await this.#tryOpen(path, async () => openState(this.#options, await scratch.copyOf(path)));
      if (base === undefined) damaged.push(path);
      else {
        this.#opened.add(path);
        best = await this.#better(best, base);
      }
    }
    for (const path of files) {
      const header = await stateHeader(disk, path);
      if (header === undefined || (best !== undefined && header.index <= reachOf(best))) continue;
      const base = await this.#tryOpen(path, () => stateOfFile(this.#options, path));
      if (base !== undefined) best = await this.#better(best, base);
    }
    // Without a state, replay the log from the beginning. If its beginning is missing, its entries
    // can at least be listed.
    if (best === undefined && this.#log.pieces.some(({ entries }) => entries.length > 0)) {
      best = await this.#tryOpen("", async () => openState(this.#options, await scratch.empty()));
    }
    if (best !== undefined) rejectWith(await logBeforeRestoreText(this.#options, best.state, outlineOf(this.#log), this.#log.identity));
    const intact = best === undefined ? undefined : await this.#addLog(best, undefined);
    // A store that opens cleanly may be older than its own files, if its manifest was truncated.
    const { lastIndex } = this.#log;
    const isBehind = intact === undefined || lastIndex === 0 || intact.state.appliedIndex < lastIndex;
    return (await this.#fromDamaged(isBehind ? stores : damaged, intact)) ?? intact;
  }

  async close(): Promise<void> {
    for (const state of this.#open) await state.close();
  }

  /** Undefined, and noted, when that state cannot be used. */
  async #tryOpen(path: string, make: () => Promise<State>): Promise<Base | undefined> {
    const again = async (): Promise<State> => {
      const state = await make();
      this.#open.add(state);
      return state;
    };
    try {
      const state = await again();
      const { appliedIndex: index, appliedTerm: term, store } = state;
      // A store that was still being built at the crash has rows but no position.
      if (index > 0 || store.revision === 1) return { state, again, entries: entriesAfter(this.#log.pieces, { index, term }) };
      await this.#drop(state);
      this.found.push(`${path}: it is not finished`);
    } catch (error) {
      if (!isUnusable(error)) throw error;
      this.found.push(`${path}: ${error.message}`);
    }
    return undefined;
  }

  async #better(one: Base | undefined, other: Base): Promise<Base> {
    if (one === undefined) return other;
    const [better, worse] = reachOf(other) > reachOf(one) ? [other, one] : [one, other];
    await this.#drop(worse.state);
    return better;
  }

  async #drop(state: State): Promise<void> {
    this.#open.delete(state);
    await state.close();
  }

  async #addLog(base: Base, loss: Salvaged["loss"]): Promise<Salvaged> {
    const { disk, defer } = this.#options;
    const { memberId, pieces } = this.#log;
    let { state, entries } = base;
    for (;;) {
      try {
        const certain = await replay(state, loadEntries(disk, entries), { memberId, committed: committedOf(pieces, entries), defer });
        return { state, entries, certain, loss };
      } catch (error) {
        if (!(error instanceof ReplayStoppedError)) throw error;
        this.found.push(error.message);
        entries = entries.filter((entry) => entry.index < error.index);
        await this.#drop(state);
        state = await base.again();
      }
    }
  }

  /** A damaged store may be more recent than any intact state. */
  async #fromDamaged(paths: readonly string[], intact: Salvaged | undefined): Promise<Salvaged | undefined> {
    let best: { readonly path: string; readonly newest: StorePosition; readonly reach: LogIndex } | undefined;
    for (const path of paths) {
      const newest = await this.#readDamaged(path, async (_source, links) => links.newest);
      if (newest === undefined) continue;
      const reach = entriesAfter(this.#log.pieces, newest).at(-1)?.index ?? newest.index;
      if (reach > (best?.reach ?? intact?.state.appliedIndex ?? 0)) best = { path, newest, reach };
    }
    if (best === undefined) return undefined;
    const { path, newest, reach } = best;
    const other = intact?.state.backend;
    if (reach > newest.index) {
      const followed = await this.#rebuilt(path, newest, { other, isFollowed: true });
      // The log may end before it has brought everything that the store had.
      if (followed === undefined || (followed.loss?.leftOut ?? 0) <= followed.state.store.revision) return followed;
      await this.#drop(followed.state);
    }
    return this.#rebuilt(path, newest, { other, isFollowed: false });
  }

  async #rebuilt(path: string, newest: StorePosition, options: RebuildOptions): Promise<Salvaged | undefined> {
    let loss: Salvaged["loss"];
    const base = await this.#tryOpen(path, async () => {
      const target = await this.#options.scratch.empty();
      loss = await this.#readDamaged(path, async (source, { terms }, recovered) => {
        return { ...(await rebuild(source, newest, target, options)), terms, recovered };
      });
      return openState(this.#options, target);
    });
    if (base === undefined) return undefined;
    return this.#addLog(options.isFollowed ? base : { ...base, entries: [] }, loss);
  }

  /**
   * Reads a damaged store as it is, so that deleted rows stay deleted. If that fails, reads what
   * can be recovered.
   */
  async #readDamaged<T>(
    path: string,
    read: (source: Backend, links: StoreLinks, recovered: boolean) => Promise<T>,
  ): Promise<T | undefined> {
    const { scratch } = this.#options;
    for (const recovered of this.#opened.has(path) ? [true] : [false, true]) {
      try {
        const source = recovered ? await scratch.recoveredFrom(path) : await scratch.copyOf(path);
        try {
          return await read(source, await readLinks(source), recovered);
        } finally {
          await source.close();
        }
      } catch (error) {
        if (!isUnusable(error)) throw error;
        if (recovered) this.found.push(`${path}: ${error.message}`);
      }
    }
    return undefined;
  }
}

function reachOf({ state, entries }: Base): LogIndex {
  return entries.at(-1)?.index ?? state.appliedIndex;
}
