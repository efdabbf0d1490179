/** Buffers a live view's unsent changes: a count of all of them, and the latest visible ones. */
import { base64Text, type KeyString } from "../../../base/bytes/bytes.ts";
import type { KeyChange, LiveResponse } from "../../ui/contract.ts";
import type { FollowedChange } from "../console.contract.ts";

/** The maximum number of changes sent in full. */
const CHANGES_MAX = 200;
/**
 * A page that does not read must not retain larger values, so their changes are converted
 * immediately. Most others are dropped before they are sent, and converting them would be wasted.
 */
const RETAINED_VALUE_BYTES_MAX = 16 * 1024;

interface Range {
  readonly from: KeyString;
  readonly to: KeyString;
}

export class ChangeBuffer {
  readonly #valueBytes: number;
  readonly #onPending: () => void;
  /** The visible ranges. If undefined, the most recent changes are sent. */
  #shown: readonly Range[] | undefined;
  /** The revision at which the page read the visible ranges. */
  #shownRevision = Number.POSITIVE_INFINITY;
  #revision = 0;
  #count = 0;
  #moves = 0;
  /** Oldest first. Keyed by the changed key if there are visible ranges. */
  #changes = new Map<unknown, FollowedChange | KeyChange>();
  #cut = false;

  /** `onPending` is called when {@link take} has something to return again. */
  constructor(valueBytes: number, onPending: () => void) {
    this.#valueBytes = valueBytes;
    this.#onPending = onPending;
  }

  began(revision: number): void {
    this.#revision = revision;
    this.#cutIfShownIsOlder();
  }

  /**
   * Sets the visible ranges. Earlier changes to newly visible keys were not kept, so the page must
   * reload if its data is older.
   */
  show(ranges: readonly Range[], revision: number): void {
    this.#shown = ranges;
    this.#shownRevision = revision;
    this.#changes.clear();
    this.#cutIfShownIsOlder();
  }

  add(revision: number, event: FollowedChange): void {
    if (this.#count === 0) this.#onPending();
    this.#revision = revision;
    this.#count += 1;
    if (event.previous === undefined || event.type === "delete") this.#moves += 1;
    if (this.#shown === undefined) this.#keep(this.#count, event);
    else if (isIn(this.#shown, event.key)) this.#keep(event.key, event);
  }

  missed(revision: number, count: number): void {
    this.#revision = Math.max(this.#revision, revision);
    this.#count += count;
    // Any of the missed changes may have created or deleted a key.
    this.#moves += Math.max(count, 1);
    this.#cut = true;
    this.#onPending();
  }

  take(): Omit<Extract<LiveResponse, { type: "changes" }>, "type" | "id"> | undefined {
    if (this.#count === 0 && !this.#cut) return undefined;
    this.#forgetOldest();
    const changes = Array.from(this.#changes.values(), (one) => ("kv" in one ? changeOf(one, this.#valueBytes) : one));
    const news = { revision: String(this.#revision), count: this.#count, moves: this.#moves, changes, cut: this.#cut };
    this.#count = 0;
    this.#moves = 0;
    this.#cut = false;
    this.#changes.clear();
    return news;
  }

  #cutIfShownIsOlder(): void {
    if (this.#revision <= this.#shownRevision) return;
    this.#cut = true;
    this.#onPending();
  }

  #keep(name: unknown, event: FollowedChange): void {
    this.#changes.delete(name);
    this.#changes.set(name, event.kv.value.length > RETAINED_VALUE_BYTES_MAX ? changeOf(event, this.#valueBytes) : event);
    // Trim in batches: finding a Map's oldest entry scans all entries deleted before it.
    if (this.#changes.size === 2 * CHANGES_MAX) this.#forgetOldest();
  }

  #forgetOldest(): void {
    if (this.#changes.size <= CHANGES_MAX) return;
    this.#changes = new Map([...this.#changes].slice(-CHANGES_MAX));
    this.#cut = true;
  }
}

function isIn(ranges: readonly Range[], key: KeyString): boolean {
  for (const { from, to } of ranges) if (key < to && key >= from) return true;
  return false;
}

function changeOf({ type, kv }: FollowedChange, valueBytes: number): KeyChange {
  const { key, modRevision, createRevision, version, lease, value } = kv;
  const common = { key: base64Text(key), modRevision: String(modRevision) };
  if (type === "delete") return { type, ...common };
  return {
    type,
    ...common,
    createRevision: String(createRevision),
    version: String(version),
    ...(lease === 0n ? {} : { lease: String(lease) }),
    size: value.length,
    ...(valueBytes === 0 ? {} : { value: base64Text(value.subarray(0, valueBytes)) }),
  };
}
