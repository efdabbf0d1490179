/** The uploader's periodic checks that a restore would reach its tail, and would choose it. */
import { shellWord } from "../../../base/text/shell-word.ts";
import { ArchiveError, DamagedObjectError } from "../errors.ts";
import { currentTimelines, defaultTimelines, readSummaries, replaces, timelinesText } from "../format/lineage.ts";
import { listTimelines } from "../format/listing.ts";
import { timelineOf } from "../format/names.ts";
import { ChainCheck } from "./chain-check.ts";
import type { UploadContext } from "./context.ts";
import type { TimelineWriter } from "./timeline-writer.ts";

/** Other timelines are read when one appears, and otherwise in every tenth check. */
const LINEAGE_EVERY = 10;

export class Audit {
  readonly #context: UploadContext;
  readonly #writer: TimelineWriter;
  readonly #chain: ChainCheck;
  #runs = 0;
  /** The timelines of the last check, unless it found a rival. */
  #harmless: string | undefined;

  constructor(context: UploadContext, writer: TimelineWriter) {
    this.#context = context;
    this.#writer = writer;
    this.#chain = new ChainCheck(context);
  }

  /** Returns false after it has found damage, and made a new snapshot due. */
  async checkChain(): Promise<boolean> {
    const { tail, snapshot } = this.#writer;
    try {
      if (tail !== undefined && snapshot !== undefined) await this.#chain.run(snapshot, tail);
      return true;
    } catch (error) {
      if (!(error instanceof DamagedObjectError)) throw error;
      // The retention may have deleted the objects before a newer snapshot.
      if (this.#writer.snapshot !== snapshot) return true;
      this.#context.member.deps.logger.warn({ error: error.message }, "the backup is damaged; uploading a new snapshot");
      this.#writer.abandonSnapshot();
      return false;
    }
  }

  /** @throws ArchiveError if a restore could not choose this cluster's timeline by itself */
  async checkLineage(): Promise<void> {
    const { bucket, signal, config } = this.#context;
    const { tail, snapshot } = this.#writer;
    if (tail === undefined || snapshot === undefined) return;
    const names = await listTimelines(bucket, signal);
    this.#runs += 1;
    if (names.length === 1 || (names.join() === this.#harmless && this.#runs % LINEAGE_EVERY !== 0)) return;
    const all = await readSummaries(bucket, signal);
    const own = all.find(({ name }) => name === timelineOf(tail));
    // Another timeline looks like this cluster's successor until this one grows.
    const [current, byDefault] = [currentTimelines(all), defaultTimelines(all)];
    const isReplaced = own !== undefined && all.some((other) => other.origin !== undefined && replaces(other, own));
    if (isReplaced || (own !== undefined && current.includes(own) && !byDefault.includes(own))) this.#writer.requestMark();
    const rivals = byDefault.filter((one) => one !== own && one.newest.revision > 1);
    this.#harmless = rivals.length === 0 ? names.join() : undefined;
    if (rivals.length === 0) return;
    throw new ArchiveError(
      `${config.address.url} also has data that this cluster has not replaced: timeline ${timelinesText(rivals)}. ` +
        "A restore does not choose between them. To keep this cluster's data, stop any other cluster and run " +
        `\`holdfastutl backup promote ${shellWord(config.address.url)} --timeline ${timelineOf(tail)}\`. ` +
        "Otherwise stop this cluster, and promote the other timeline",
    );
  }
}
