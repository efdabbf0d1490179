/**
 * A backup out of a damaged image, in the words of the workload's model; proof that the image was
 * only read comes with it.
 */

import type { SalvageReport } from "../../../src/add-ons/offline/index.ts";
import { salvage } from "../../../src/add-ons/offline/index.ts";
import * as api from "../../../src/api/index.ts";
import { keyStringOf, utf8Text } from "../../../src/base/bytes/bytes.ts";
import type { Disk } from "../../../src/base/disk.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { parseRevisionKey } from "../../../src/mvcc/index.ts";
import { type Backend, MemoryBackend } from "../../../src/storage/backend/index.ts";
import { recoverSegments } from "../../../src/storage/backend/segments/recover.ts";
import { BoltFile } from "../../../src/storage/etcd-compat/bolt/index.ts";
import { Loop } from "./loop.ts";
import { DATA, Image, LOG } from "./machine.ts";
import { pairsText, stateText } from "./workload.ts";

export interface SalvagedImage {
  readonly report: SalvageReport;
  /** As {@link stateText} says it. */
  readonly state: string;
  /** What could not be taken into the backup, one line of JSON each. */
  readonly left: readonly string[];
}

const OUTPUT = "/out/backup.db";

export async function salvageImage(image: Image): Promise<SalvagedImage> {
  const before = image.signature();
  const work = new Image();
  await work.disk.makeDirectory("/out");
  const copyOf = (directory: string): Promise<Backend> => {
    const copy = image.clone();
    return copy.stores.open(copy.disk, directory, () => undefined);
  };
  const report = await salvage({
    dataDirectory: DATA,
    walDirectory: LOG,
    output: OUTPUT,
    disk: onlyRead(image.disk),
    outputDisk: work.disk,
    logger: silentLogger,
    clock: new Loop().clock,
    defer: (fn) => setImmediate(fn),
    scratch: {
      copyOf,
      recoveredFrom: async (directory) => {
        const copy = image.clone();
        const target = new MemoryBackend();
        const catalog = await copy.stores.catalogIn(copy.disk, directory);
        await recoverSegments({ disk: copy.disk, directory, catalog, isCatalogWhole: true }, target);
        return target;
      },
      empty: async () => new MemoryBackend(),
    },
  });
  if (image.signature() !== before) throw new Error("the image was changed");
  const left = report.changes === undefined ? "" : utf8Text(work.disk.peek(report.changes.path));
  return { report, state: await stateOfBackup(work.disk.peek(OUTPUT)), left: left.split("\n").filter((line) => line !== "") };
}

export interface SalvageExpectation {
  /** What the member held after each of its operations. */
  readonly states: readonly string[];
  /** Operations that were in the log before it was damaged. */
  readonly atLeast: number;
  /** A row of the store was damaged: one thing of each kind may differ from what it held last. */
  readonly oneRow: boolean;
}

/**
 * What is wrong with what salvage makes of an image; undefined when nothing is. Whatever is missing
 * must be told.
 */
export async function salvageProblem(image: Image, expectation: SalvageExpectation): Promise<string | undefined> {
  const { report, state } = await salvageImage(image);
  return problemOf(state, report.inDoubt, expectation);
}

/** Checks a salvaged state against the losses that its report lists. */
export function problemOf(state: string, inDoubt: readonly string[], { states, atLeast, oneRow }: SalvageExpectation): string | undefined {
  const expected = states[states.length - 1] as string;
  if (state === expected) return undefined;
  const told = `${state}, and told: ${inDoubt.join("; ")}`;
  if (inDoubt.length === 0) return told;
  if (!oneRow) return states.lastIndexOf(state) >= atLeast ? undefined : told;
  const [has, wanted] = [partsOf(state), partsOf(expected)];
  const missing = [...wanted].filter((part) => !has.has(part));
  const more = [...has].filter((part) => !wanted.has(part));
  const isReported = isLossReported(told, missing, more, states);
  return isReported ? undefined : `${told}; missing ${missing.join(" ")}, too much ${more.join(" ")}`;
}

function partsOf(state: string): Set<string> {
  return new Set(state.replace(/compacted \d+/, "").split(/[ ,[\]]+/));
}

/** The revision that replaced or deleted a key-value. NaN if no state had it. */
function endOf(pair: string, states: readonly string[]): number {
  const at = states.findLastIndex((state) => partsOf(state).has(pair));
  return at < 0 ? Number.NaN : Number(/^revision (\d+)/.exec(states[at + 1] ?? "")?.[1]);
}

/**
 * A compressed block takes all of its rows with it, and a revision may change several keys. Each
 * missing key-value must have been written in one of the revisions that the report names, and each
 * outdated one must have been replaced or deleted in one of them.
 */
function isLossReported(report: string, missing: readonly string[], more: readonly string[], states: readonly string[]): boolean {
  const named = /lost changes of (?:revision |\d+ revisions, from )(\d+)(?: to (\d+))?/.exec(report);
  if (named === null) return missing.length <= 1 && more.length <= 1;
  const first = Number(named[1]);
  const last = Number(named[2] ?? first);
  const isNamed = (revision: number): boolean => revision >= first && revision <= last;
  return missing.every((pair) => isNamed(Number(/@\d+\.(\d+)\./.exec(pair)?.[1]))) && more.every((pair) => isNamed(endOf(pair, states)));
}

function onlyRead(disk: Disk): Disk {
  const refuse = (): Promise<never> => Promise.reject(new Error("salvage must not change anything"));
  return {
    list: (path) => disk.list(path),
    exists: (path) => disk.exists(path),
    open: async (path, options) => {
      if (options?.create === true) return refuse();
      return { ...(await disk.open(path)), write: refuse, writeNow: refuse, sync: refuse, syncNow: refuse, truncate: refuse };
    },
    makeDirectory: refuse,
    rename: refuse,
    remove: refuse,
    removeTree: refuse,
    syncDirectory: refuse,
  };
}

async function stateOfBackup(bytes: Uint8Array): Promise<string> {
  const file = await BoltFile.open({ sizeBytes: bytes.byteLength, read: async (at, length) => bytes.slice(at, at + length) });
  const pairs = (name: string): ReturnType<BoltFile["pairs"]> => file.pairs(name, Number.MAX_SAFE_INTEGER);
  const living = new Map<string, api.KeyValue>();
  let revision = 1;
  for (const [key, value] of await pairs("key")) {
    const change = parseRevisionKey(key);
    const kv = api.KeyValue.decode(value.slice());
    if (change === undefined) throw new Error("the backup has a change without a revision");
    revision = change.main;
    if (change.tombstone) living.delete(keyStringOf(kv.key));
    else living.set(keyStringOf(kv.key), kv);
  }
  const compaction = (await pairs("meta")).find(([key]) => utf8Text(key) === "scheduledCompactRev")?.[1];
  const compacted = compaction === undefined ? 0 : (parseRevisionKey(compaction)?.main ?? 0);
  const members = (await pairs("members")).map(([, value]) => JSON.parse(utf8Text(value)) as { isLearner?: boolean; peerURLs: string[] });
  return stateText({
    revision: Math.max(revision, compacted),
    compacted,
    pairs: pairsText(
      [...living]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, kv]) => ({
          key,
          value: kv.value,
          create: kv.createRevision,
          mod: kv.modRevision,
          version: kv.version,
          lease: Number(kv.lease),
        })),
    ),
    leases: (await pairs("lease")).map(([key]) => Number(new DataView(key.buffer, key.byteOffset).getBigUint64(0))),
    roles: (await pairs("authRoles")).map(([name]) => utf8Text(name)),
    learners: members.filter((member) => member.isLearner === true).flatMap((member) => member.peerURLs),
  });
}
