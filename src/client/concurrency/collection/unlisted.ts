/** Finds the records that may belong in an index but have no entry there, in one `stm` attempt. */
import { IndexNotReadyError } from "../errors.ts";
import type { StmScope } from "../stm-scope.ts";
import { endOf, type Index } from "./layout.ts";
import type { Services } from "./services.ts";
import { WAIT_MS } from "./stored.ts";

/** Each pending record takes one of the transaction's 128 comparisons. */
const READ_PENDING_MAX = 16;

export class Unlisted<T> {
  readonly #services: Services<T>;
  readonly #scope: StmScope;
  readonly #timeoutMs: number | undefined;

  /** `timeoutMs` limits a wait for the backfill. */
  constructor(services: Services<T>, scope: StmScope, timeoutMs: number | undefined) {
    this.#services = services;
    this.#scope = scope;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * The IDs of all such records that may have a wanted entry. A further one is a conflict. The
   * caller must read each record, because a write of a pending record may leave its mark as it is.
   * @throws IndexNotReadyError, IndexMismatchError
   */
  async ids(index: Index<T>, isWanted: (entry: string) => boolean): Promise<string[]> {
    const { stored, backfill, verifier } = this.#services;
    const { attempt } = this.#scope;
    const registration = await this.#scope.read(index.registration);
    const { ids, revision } = await attempt.peek((options) => stored.waiting(index, READ_PENDING_MAX, options));
    // Any new mark is a conflict, so a busy replica without the index can win every time.
    if (ids?.length !== 0 && (attempt.retryingForMs ?? 0) > WAIT_MS)
      throw new IndexNotReadyError({ collection: stored.layout.name, index: index.name, hasOldWriter: true });
    if (registration.stored === undefined || ids === undefined)
      return (await this.ofIncomplete(index, isWanted, READ_PENDING_MAX)).map((entry) => index.split(entry)[1]);
    if (ids.length > 0) backfill.start(index);
    await verifier.sample(index, { signal: attempt.signal });
    this.requireNoNewMarks(index, revision);
    return ids;
  }

  requireNoNewMarks(index: Index<T>, revision: number): void {
    this.#scope.requireNoPuts(index.pending, endOf(index.skipped), revision);
  }

  /**
   * Waits for the backfill and runs the transaction again. If the backfill cannot write, it scans
   * the records, and returns the wanted entries.
   */
  async ofIncomplete(index: Index<T>, isWanted: (entry: string) => boolean, pendingMax: number): Promise<string[]> {
    const { stored, backfill } = this.#services;
    const { attempt } = this.#scope;
    // This also makes a put of any record a conflict.
    if ((await this.#scope.firstKeys(stored.layout.records, 1)).length === 0) return [];
    if (await backfill.wait(index, pendingMax, { signal: attempt.signal, timeoutMs: this.#timeoutMs })) throw attempt.restart();
    const { places } = await attempt.peek((options) => stored.scan(index, isWanted, options));
    return places.filter((place) => typeof place === "string");
  }
}
