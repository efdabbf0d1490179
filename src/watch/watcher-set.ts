/** A hub's watchers, and the transitions between their states. */

import { assert } from "../base/assert.ts";
import type { Revision } from "../base/ids.ts";
import { WatchIndex } from "./interval-tree.ts";
import type { WatchStream } from "./stream.ts";
import type { Watcher } from "./watcher.ts";

/** The heap that a watcher takes in the index and its stream, besides its keys. */
const WATCHER_BYTES = 700;

export class WatcherSet {
  /** All watchers but the compacted ones. */
  readonly index = new WatchIndex<Watcher>();
  /** The lagging watchers, in the order in which they will be served. */
  readonly lagging = new Set<Watcher>();
  /** Lagging watchers whose events have not been searched in the store's index yet. */
  readonly unsearched = new Set<Watcher>();
  #stalledCount = 0;
  #readingCount = 0;
  /** The memory of the watchers in `index`. */
  bytes = 0;
  readonly #onLagging: (() => void) | undefined;

  constructor(onLagging: (() => void) | undefined) {
    this.#onLagging = onLagging;
  }

  /** The number of watchers that have yet to catch up. */
  get slowCount(): number {
    return this.lagging.size + this.#stalledCount + this.#readingCount;
  }

  add(watcher: Watcher): void {
    this.index.add(watcher, watcher.start, watcher.end);
    this.bytes += bytesOf(watcher);
  }

  remove(watcher: Watcher): void {
    this.index.remove(watcher);
    if (watcher.state !== "compacted") this.bytes -= bytesOf(watcher);
    if (watcher.state !== "synced") watcher.stream.unsynced -= 1;
    if (watcher.state === "reading") this.#readingCount -= 1;
    this.#leaveLagging(watcher);
    if (watcher.stream.stalled.delete(watcher)) this.#stalledCount -= 1;
  }

  resume(stream: WatchStream): void {
    const idle = this.lagging.size === 0;
    for (const watcher of stream.stalled) {
      watcher.state = "lagging";
      this.lagging.add(watcher);
      this.unsearched.add(watcher);
    }
    this.#stalledCount -= stream.stalled.size;
    stream.stalled.clear();
    if (idle && this.lagging.size > 0) this.#onLagging?.();
  }

  lag(watcher: Watcher): void {
    const idle = this.lagging.size === 0;
    watcher.state = "lagging";
    watcher.stream.unsynced += 1;
    this.lagging.add(watcher);
    this.unsearched.add(watcher);
    if (idle) this.#onLagging?.();
  }

  sync(watcher: Watcher): void {
    watcher.state = "synced";
    watcher.stream.unsynced -= 1;
  }

  startReading(watcher: Watcher): void {
    this.#leaveLagging(watcher);
    watcher.state = "reading";
    this.#readingCount += 1;
  }

  /** Moves a lagging or reading watcher to `next`. If it still lags, it is served last. */
  advance(watcher: Watcher, next: Revision, notified: Revision): void {
    if (watcher.state === "reading") this.#readingCount -= 1;
    this.#leaveLagging(watcher);
    watcher.next = next;
    this.sync(watcher);
    if (next <= notified) this.lag(watcher);
  }

  stall(watcher: Watcher): void {
    this.#leaveLagging(watcher);
    this.setAside(watcher);
  }

  setAside(watcher: Watcher): void {
    watcher.state = "stalled";
    watcher.stream.stalled.add(watcher);
    this.#stalledCount += 1;
  }

  /** Stalls a synced or stalled watcher, whose events from `next` on have left its queue. */
  rewind(watcher: Watcher, next: Revision): void {
    watcher.next = next;
    watcher.answer = -1;
    if (watcher.state === "stalled") return;
    watcher.stream.unsynced += 1;
    this.setAside(watcher);
  }

  cancelCompacted(watcher: Watcher, compactRevision: Revision): void {
    this.#leaveLagging(watcher);
    this.index.remove(watcher);
    this.bytes -= bytesOf(watcher);
    watcher.state = "compacted";
    watcher.stream.pushCompacted(watcher, compactRevision);
  }

  #leaveLagging(watcher: Watcher): void {
    this.lagging.delete(watcher);
    this.unsearched.delete(watcher);
  }

  check(streams: Iterable<WatchStream>, notified: Revision): void {
    let indexed = 0;
    let stalled = 0;
    let lagging = 0;
    let reading = 0;
    for (const stream of streams) {
      let unsynced = 0;
      for (const watcher of stream.watchers) {
        if (watcher.state !== "compacted") indexed += 1;
        if (watcher.state !== "synced") unsynced += 1;
        if (watcher.state === "lagging") lagging += 1;
        if (watcher.state === "reading") reading += 1;
        assert(watcher.state === "lagging" || !this.lagging.has(watcher), "a watcher in the lagging set is not lagging");
        assert((watcher.state === "stalled") === stream.stalled.has(watcher), "a stream's stalled set does not match its watchers");
        assert(watcher.state !== "stalled" || !stream.nothingUnread, "a watcher is stalled on an empty queue");
        assert(
          (watcher.state !== "lagging" && watcher.state !== "stalled") || watcher.next <= notified,
          "a lagging watcher is already up to date",
        );
      }
      assert(stream.unsynced === unsynced, "the count of unsynced watchers is wrong", { counted: stream.unsynced, are: unsynced });
      stalled += stream.stalled.size;
    }
    assert(this.index.size === indexed && this.lagging.size === lagging && this.#stalledCount === stalled, "a watcher count is wrong");
    for (const watcher of this.unsearched) assert(this.lagging.has(watcher), "an unsearched watcher is not lagging");
    assert(this.#readingCount === reading, "the count of reading watchers is wrong");
    assert(indexed > 0 || this.bytes === 0, "memory is counted for watchers that have ended");
    this.index.check();
  }
}

function bytesOf({ start, end }: Watcher): number {
  return WATCHER_BYTES + start.length + (end?.length ?? 0);
}
