/** What a live view of the console has not been told yet: all changes counted, and the newest of those that it shows. */
import { base64Text, type KeyString } from "../../../base/bytes.ts";
import type { KeyChange, LiveAnswer } from "../../../console/contract.ts";
import type { FollowedChange } from "../../../server/console/console.contract.ts";

/** Told with their fields. */
const CHANGES_MAX = 200;

interface Range {
  readonly from: KeyString;
  readonly to: KeyString;
}

export class LiveNews {
  readonly #valueBytes: number;
  readonly #onNews: () => void;
  /** What is on the screen; undefined: the newest changes are told. */
  #shown: readonly Range[] | undefined;
  /** At which the page has read that. */
  #shownRevision = Number.POSITIVE_INFINITY;
  #revision = 0;
  #count = 0;
  #moves = 0;
  /** By key, if something is shown; the newest last. */
  #changes = new Map<unknown, FollowedChange>();
  #cut = false;

  /** `onNews` is called when there is something to {@link take} again. */
  constructor(valueBytes: number, onNews: () => void) {
    this.#valueBytes = valueBytes;
    this.#onNews = onNews;
  }

  began(revision: number): void {
    this.#revision = revision;
    this.#cutIfShownIsOlder();
  }

  /** What has happened meanwhile to keys that were not shown before is not known any more. */
  show(ranges: readonly Range[], revision: number): void {
    this.#shown = ranges;
    this.#shownRevision = revision;
    this.#changes.clear();
    this.#cutIfShownIsOlder();
  }

  hear(revision: number, event: FollowedChange): void {
    if (this.#count === 0) this.#onNews();
    this.#revision = revision;
    this.#count += 1;
    if (event.previous === undefined || event.type === "delete") this.#moves += 1;
    if (this.#shown === undefined) this.#keep(this.#count, event);
    else if (isIn(this.#shown, event.key)) this.#keep(event.key, event);
  }

  missed(revision: number, count: number): void {
    this.#revision = Math.max(this.#revision, revision);
    this.#count += count;
    // Which of them made or deleted a key is not known.
    this.#moves += Math.max(count, 1);
    this.#cut = true;
    this.#onNews();
  }

  take(): Omit<Extract<LiveAnswer, { type: "changes" }>, "type" | "id"> | undefined {
    if (this.#count === 0 && !this.#cut) return undefined;
    this.#forgetOldest();
    const changes = Array.from(this.#changes.values(), (event) => changeOf(event, this.#valueBytes));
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
    this.#onNews();
  }

  #keep(name: unknown, event: FollowedChange): void {
    this.#changes.delete(name);
    this.#changes.set(name, event);
    // Not at each: finding the oldest entry of a Map passes all that were deleted before it.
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
