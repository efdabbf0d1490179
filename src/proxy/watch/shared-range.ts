/**
 * All watchers of one range and token. Those that are up to date share one upstream watch. A watcher
 * that starts at an old revision or falls behind uses a catch-up watch, shared with others at the
 * same position. It joins the main watch once it has caught up.
 */
import type { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { Watcher } from "../../watch/watcher.ts";
import type { Broadcast } from "./broadcast.ts";

/** Opens an upstream watch. A `start` of 0 means the next revision. */
export type OpenBroadcast = (range: SharedRange, start: Revision) => Broadcast;

export class SharedRange {
  readonly #open: OpenBroadcast;
  readonly #onEmpty: () => void;
  /** The main broadcast, which is up to date or will be once the cluster confirms it. */
  #present: Broadcast | undefined;
  readonly #behind = new Set<Broadcast>();
  /** The number of callers that are about to add a watcher. */
  #holds = 0;
  /** Callers waiting for the main broadcast to become live. */
  #waiting: { resolve(): void; reject(error: unknown): void }[] = [];

  constructor(open: OpenBroadcast, onEmpty: () => void) {
    this.#open = open;
    this.#onEmpty = onEmpty;
  }

  get broadcasts(): readonly Broadcast[] {
    return this.#present === undefined ? [...this.#behind] : [this.#present, ...this.#behind];
  }

  /** Whether any broadcast is catching up. */
  get hasBehind(): boolean {
    return this.#behind.size > 0;
  }

  /**
   * The revision up to which the main broadcast has delivered; undefined if there is no live one.
   */
  get presentThrough(): Revision | undefined {
    return this.#present?.live === true ? this.#present.through : undefined;
  }

  /**
   * Resolves when the main broadcast is live, and keeps it open until {@link release}. Call
   * `release` even if this rejects.
   */
  async hold(): Promise<void> {
    this.#holds += 1;
    this.#present ??= this.#open(this, 0);
    if (this.#present.live) return;
    await new Promise<void>((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  release(): void {
    this.#holds -= 1;
    this.#closeUnused();
  }

  /** Adds a watcher at its position and returns the broadcast that serves it. */
  add(watcher: Watcher): Broadcast {
    const { next } = watcher;
    let broadcast = this.#present?.serves(next) === true ? this.#present : undefined;
    // Do not join a broadcast that is further behind than the watcher.
    broadcast ??= [...this.#behind].find((one) => one.serves(next) && next <= one.through + 1);
    if (broadcast === undefined) {
      broadcast = this.#open(this, next);
      this.#behind.add(broadcast);
    }
    broadcast.watchers.add(watcher);
    return broadcast;
  }

  remove(watcher: Watcher, broadcast: Broadcast): void {
    broadcast.watchers.delete(watcher);
    this.#closeUnused();
  }

  onLive(broadcast: Broadcast): void {
    if (this.#present === undefined) {
      this.#behind.delete(broadcast);
      this.#present = broadcast;
    }
    if (broadcast !== this.#present) return;
    for (const { resolve } of this.#waiting.splice(0)) resolve();
  }

  /**
   * Moves the watchers of broadcasts that have caught up to the main one, calling `moved` for each.
   */
  join(moved: (watcher: Watcher, to: Broadcast) => void): void {
    const present = this.#present;
    if (present?.live === true) {
      for (const one of this.#behind) {
        const next = one.through + 1;
        if (!present.serves(next)) continue;
        for (const watcher of one.watchers) {
          watcher.next = Math.max(watcher.next, next);
          present.watchers.add(watcher);
          moved(watcher, present);
        }
        one.watchers.clear();
      }
    }
    this.#closeUnused();
  }

  /** Removes a broadcast that the cluster has ended. The caller handles its watchers. */
  ended(broadcast: Broadcast, error: EtcdError): void {
    this.#behind.delete(broadcast);
    if (broadcast !== this.#present) return;
    this.#present = undefined;
    const other = [...this.#behind].find(({ live }) => live);
    if (other === undefined) for (const { reject } of this.#waiting.splice(0)) reject(error);
    else this.onLive(other);
  }

  /** Closes broadcasts that have no watchers. */
  #closeUnused(): void {
    for (const one of this.#behind) {
      if (one.watchers.size > 0) continue;
      this.#behind.delete(one);
      one.close();
    }
    if (this.#holds > 0) return;
    if (this.#present?.watchers.size === 0) {
      this.#present.close();
      this.#present = undefined;
    }
    if (this.#present === undefined && this.#behind.size === 0) this.#onEmpty();
  }
}
