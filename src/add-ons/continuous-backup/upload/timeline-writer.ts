/**
 * Appends one member's objects to a timeline.
 *
 * Invariant: a `changes` object holds exactly the archived rows of the entries between its parent's
 * index and its own, and its parent is a past state of this member. A snapshot holds the state at
 * its point. A name never gets two different contents, so a concurrent uploader can only add a
 * branch.
 */

import { assert } from "../../../base/assert.ts";
import type { LogIndex } from "../../../base/ids.ts";
import type { StateCopy } from "../../../server/snapshots/state-copy.ts";
import { readSummaries } from "../format/lineage.ts";
import {
  type ArchiveObject,
  historyIdentityOfTimeline,
  NO_PARENT,
  objectAt,
  originPath,
  shortDigest,
  timelineName,
  timelineOf,
  uploaderOf,
} from "../format/names.ts";
import { type Blocks, encodeObject, type Header } from "../format/object.ts";
import type { Mark } from "../format/records.ts";
import { bridgeBlocks, snapshotBlocks } from "./contents.ts";
import type { UploadContext } from "./context.ts";
import { clusterOf, evidenceOf, historyIdentityDigest } from "./evidence.ts";
import type { Journal } from "./journal.ts";
import { rejectPlainText, type Tail } from "./locate.ts";
import { originOf } from "./origin.ts";

/** A sequence of connected points. Replaced when the writer moves to another one. */
interface Chain {
  tail: ArchiveObject;
  isOwn: boolean;
  snapshot: ArchiveObject | undefined;
  nextSnapshot?: ArchiveObject | undefined;
  changedBytes: number;
  /** The {@link Facts} of the tail, as JSON. Undefined if a new point is wanted regardless. */
  facts: string | undefined;
}

/** What a header says about the uploader's cluster and settings. */
type Facts = Pick<Header, "cluster" | "recipients">;

/** Up to this, a step back in time is hidden, as the difference between two members' clocks. */
const CLOCK_SKEW_MS = 2000;
/**
 * A restore takes about a millisecond for each object, however small. A snapshot saves that time,
 * and may use this much space in the bucket for each object that it saves, before compression.
 */
const SNAPSHOT_BYTES_PER_OBJECT = 8192;

export class TimelineWriter {
  uploadedBytes = 0;
  readonly #context: UploadContext;
  readonly #journal: Journal;
  /** Random for each server instance. */
  readonly #name: string;
  #objects = 0;
  #chain: Chain | undefined;
  /** The name of a timeline that is being started. Retries reuse it. */
  #newTimeline: string | undefined;
  /** The path of the last snapshot from which the tail turned out to be unreachable. */
  #abandoned: string | undefined;

  constructor(context: UploadContext, journal: Journal) {
    this.#context = context;
    this.#journal = journal;
    this.#name = hex32(context.member.deps.random.below(2 ** 32));
  }

  /** Undefined until the writer has a point that is known to be a past state of this member. */
  get tail(): ArchiveObject | undefined {
    return this.#chain?.isOwn === true ? this.#chain.tail : undefined;
  }

  /**
   * True once the cluster has got its first history identity. Other members no longer look at the
   * tail's timeline then, and one of them would start a second timeline beside it.
   */
  get hasOutdatedName(): boolean {
    const tail = this.#chain?.tail;
    return tail !== undefined && historyIdentityOfTimeline(timelineOf(tail)) !== historyIdentityDigest(this.#context.member);
  }

  /** The newest snapshot from which the tail can be restored. */
  get snapshot(): ArchiveObject | undefined {
    return this.tail === undefined ? undefined : this.#chain?.snapshot;
  }

  /** True if the journal has all changes after the tail. */
  get canAppend(): boolean {
    return this.tail !== undefined && this.#journal.covers(this.tail.index, this.#context.member.state.appliedIndex);
  }

  get isSnapshotDue(): boolean {
    const { tail, snapshot } = this;
    if (tail === undefined || snapshot === undefined) return tail !== undefined;
    const { config, limits, member } = this.#context;
    const bytesMax = Math.max(limits.changedBytesMin, 2 * member.state.sizeInUse);
    const objectsMax = Math.max(limits.objectsMin, member.state.sizeInUse / SNAPSHOT_BYTES_PER_OBJECT);
    const isLong = (this.#chain as Chain).changedBytes > bytesMax || tail.sequence - snapshot.sequence > objectsMax;
    return isLong || Math.abs(tail.timeMs - snapshot.timeMs) >= config.snapshotIntervalMs;
  }

  /** True if the timeline needs a new point even without changes. */
  get isMarkDue(): boolean {
    return this.#chain?.facts !== JSON.stringify(this.#facts);
  }

  get #facts(): Facts {
    const { recipients } = this.#context.config;
    return {
      cluster: clusterOf(this.#context.member),
      recipients: recipients.length === 0 ? undefined : shortDigest(recipients.toSorted().join()),
    };
  }

  requestMark(): void {
    if (this.#chain !== undefined) this.#chain.facts = undefined;
  }

  /** Makes a snapshot due, at a new point, so that it overwrites none. */
  abandonSnapshot(): void {
    if (this.#chain === undefined) return;
    this.#abandoned = this.#chain.snapshot?.path;
    Object.assign(this.#chain, { snapshot: undefined, nextSnapshot: undefined, facts: undefined });
  }

  wrote(object: ArchiveObject): boolean {
    return uploaderOf(object) === this.#name;
  }

  /**
   * Continues from a tail that was found in the bucket, or in a new timeline if there is none.
   * `expected` is the writer's snapshot before the bucket was listed.
   */
  moveTo(found: Tail | undefined, expected?: ArchiveObject): void {
    const chain = this.#chain;
    const { cluster, recipients } = found?.header ?? {};
    // The current keys alone must be able to restore the newest state.
    const snapshot = recipients === this.#facts.recipients && found?.snapshot?.path !== this.#abandoned ? found?.snapshot : undefined;
    if (found?.isOwn === true && chain?.tail.path === found.object.path) {
      // The listing may have missed a snapshot that was completed meanwhile.
      if (chain.snapshot === expected && expected?.path !== snapshot?.path) chain.snapshot = snapshot;
      return;
    }
    const facts = JSON.stringify({ cluster, recipients });
    this.#chain = found && { tail: found.object, isOwn: found.isOwn, snapshot, changedBytes: found.changedBytes, facts };
  }

  /** Uploads one object from the journal. False if there are no changes up to `upTo`. */
  async append(upTo: LogIndex = Number.POSITIVE_INFINITY): Promise<boolean> {
    const chain = this.#chain;
    if (chain === undefined || !this.canAppend) return false;
    const changes = this.#journal.read(chain.tail.index, upTo, this.#context.limits.objectBytes);
    if (changes === undefined) {
      const timeMs = Math.ceil(this.#context.member.deps.clock.wallMs());
      // Later changes have earlier times than a mark would.
      const isAtEnd = (this.#journal.last?.index ?? 0) <= chain.tail.index;
      if (this.isMarkDue)
        await this.#extend(chain, isAtEnd ? { ...chain.tail, timeMs } : chain.tail, [], { changedBytes: chain.changedBytes });
      return false;
    }
    await this.#extend(chain, changes.last, changes.blocks(), { changedBytes: chain.changedBytes + changes.bytes });
    return true;
  }

  /**
   * Moves the tail to the state of the copy: from the journal, else with a bridge, else with a
   * gap. Returns the point at which it began a timeline or ended a gap, if it did.
   */
  async advanceTo(copy: StateCopy): Promise<ArchiveObject | undefined> {
    const { clock, defer } = this.#context.member.deps;
    const end: Mark = { index: copy.position.index, revision: copy.revision, timeMs: Math.ceil(clock.wallMs()) };
    const origin = await this.#startAtOrigin();
    while (await this.append(end.index));
    if (this.canAppend) return origin;
    const chain = this.#chain;
    if (chain?.isOwn === true && copy.compactRevision <= chain.tail.revision) {
      await this.#extend(chain, end, bridgeBlocks(copy, chain.tail.revision, end, defer), {
        bridge: true,
        changedBytes: chain.changedBytes,
      });
      return origin;
    }
    return this.#start(end);
  }

  /** A new cluster's timeline begins with its empty store, so its first writes are points too. */
  async #startAtOrigin(): Promise<ArchiveObject | undefined> {
    if (this.#chain !== undefined || !this.#journal.covers(0, this.#context.member.state.appliedIndex)) return undefined;
    const timeMs = this.#journal.find(() => true)?.timeMs ?? Math.ceil(this.#context.member.deps.clock.wallMs());
    const origin = await this.#start({ index: 0, revision: 1, timeMs });
    await this.#putSnapshot([]);
    return origin;
  }

  async #start(mark: Mark): Promise<ArchiveObject> {
    const { member } = this.#context;
    const parent = this.#chain?.tail;
    const timeline = parent === undefined ? await this.#putOrigin() : timelineOf(parent);
    const facts = this.#facts;
    const tail = this.#objectAfter(timeline, parent, mark, "start");
    await this.#put({ path: tail.path, ...facts, ...(await evidenceOf(member, mark)) }, []);
    this.#chain = { tail, isOwn: true, snapshot: undefined, changedBytes: 0, facts: JSON.stringify(facts) };
    this.#newTimeline = undefined;
    return tail;
  }

  /** Returns the name of the new timeline. */
  async #putOrigin(): Promise<string> {
    const { member, bucket, signal } = this.#context;
    const name = this.#newTimeline ?? timelineName(member.deps.clock.wallMs(), historyIdentityDigest(member), this.#name);
    this.#newTimeline = name;
    const others = (await readSummaries(bucket, signal)).filter((other) => other.name !== name);
    for (const { header } of others) rejectPlainText(this.#context, header);
    await this.#put({ path: originPath(name), origin: await originOf(member, others) }, []);
    return name;
  }

  /** The tail must be at the state of the copy. Changes may be appended meanwhile. */
  async putSnapshot(copy: StateCopy): Promise<ArchiveObject> {
    const { tail } = this.#chain as Chain;
    assert(tail.revision === copy.revision && tail.index <= copy.position.index, "a snapshot is not at the tail", { path: tail.path });
    return this.#putSnapshot(snapshotBlocks(copy, this.#context.member.deps.defer));
  }

  async #putSnapshot(blocks: Blocks): Promise<ArchiveObject> {
    const chain = this.#chain as Chain;
    const { tail, changedBytes } = chain;
    const snapshot = objectAt(timelineOf(tail), tail, "snapshot");
    chain.nextSnapshot = snapshot;
    await this.#put({ path: snapshot.path, previous: tail.path }, blocks);
    // Damage that was found meanwhile may come after this snapshot.
    if (chain.nextSnapshot === snapshot) chain.snapshot = snapshot;
    chain.changedBytes -= changedBytes;
    return snapshot;
  }

  async #extend(chain: Chain, end: Mark, blocks: Blocks, more: { readonly bridge?: true; readonly changedBytes: number }): Promise<void> {
    const { tail, snapshot, nextSnapshot, changedBytes } = chain;
    const object = this.#objectAfter(timelineOf(tail), tail, end, "changes");
    const links = {
      previous: tail.path,
      snapshot: snapshot?.path,
      nextSnapshot: nextSnapshot?.path === snapshot?.path ? undefined : nextSnapshot?.path,
    };
    const facts = this.#facts;
    await this.#put({ path: object.path, ...facts, ...links, ...more, ...(await evidenceOf(this.#context.member, end)) }, blocks);
    chain.tail = object;
    chain.facts = JSON.stringify(facts);
    chain.changedBytes += more.changedBytes - changedBytes;
  }

  #objectAfter(timeline: string, parent: ArchiveObject | undefined, end: Mark, kind: "changes" | "start"): ArchiveObject {
    this.#objects += 1;
    const sequence = (parent?.sequence ?? -1) + 1;
    const parentMs = parent?.timeMs ?? 0;
    const timeMs = parentMs - end.timeMs > CLOCK_SKEW_MS ? end.timeMs : Math.max(end.timeMs, parentMs);
    return objectAt(timeline, { ...end, sequence, timeMs, id: this.#name + hex32(this.#objects), parent: parent?.id ?? NO_PARENT }, kind);
  }

  async #put(header: Header, blocks: Blocks): Promise<void> {
    const { bucket, coding, signal } = this.#context;
    let bytes = 0;
    async function* counted(): AsyncGenerator<Uint8Array, void, undefined> {
      for await (const chunk of encodeObject({ ...header, deadlines: true }, blocks, coding)) {
        bytes += chunk.length;
        yield chunk;
      }
    }
    await bucket.put(header.path, counted(), signal);
    this.uploadedBytes += bytes;
  }
}

function hex32(value: number): string {
  return (value >>> 0).toString(16).padStart(8, "0");
}
