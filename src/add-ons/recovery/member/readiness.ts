/**
 * Determines why a starting replica with failover is not ready yet, such as an unwritable bucket.
 * `startObstacle` decides from the facts that are collected here.
 *
 * Writes wait for a stopped replica until a heartbeat has recorded that. So a deploy must not stop
 * one unless a member that stays can write the record. A replica whose directory has never read the
 * record therefore waits for the bucket. A replica with data has to serve in an outage, so it waits
 * in fewer cases.
 */
import { hexId } from "../../../base/ids.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { httpStatusOf, messageOf } from "../../continuous-backup/errors.ts";
import { type StartFacts, startObstacle } from "../protocol/in-sync-step.ts";
import type { RecordAccess, RecoveryContext } from "../replica/context.ts";
import { lastingNotesOf } from "../replica/notes.ts";
import type { Lease } from "./lease.ts";

const RETRY_MS = 1000;
/** A malformed or expired key, a wrong one, or a missing bucket. */
const DENIALS = [400, 401, 403, 404];

export class Readiness {
  readonly #member: ServingMember;
  readonly #access: RecordAccess;
  readonly #isNew: boolean;
  #bucket: StartFacts["bucket"] = "pending";
  #problem = "the bucket has not responded yet";
  #nextTestMs = Number.NEGATIVE_INFINITY;
  #sinceMs: number | undefined;

  /** The member must not have read the record yet. */
  constructor({ file }: RecoveryContext, access: RecordAccess, member: ServingMember) {
    this.#member = member;
    this.#access = access;
    this.#isNew = lastingNotesOf(file).contentId === undefined;
  }

  /** The caller polls it. */
  whyUnready({ beat, isValid: hasLease }: Lease): string | undefined {
    const nowMs = this.#member.deps.clock.monotonicMs();
    this.#sinceMs ??= nowMs;
    if (nowMs >= this.#nextTestMs) void this.#testBucket();
    const isUnlisted = beat?.inSync?.includes(hexId(this.#member.memberId)) === false;
    const obstacle = startObstacle({ isNew: this.#isNew, bucket: this.#bucket, hasLease, isUnlisted, waitedMs: nowMs - this.#sinceMs });
    if (obstacle === "bucket") return `with failover, this replica must write to the bucket before it is ready (${this.#problem})`;
    return obstacle && "the cluster record does not list this replica as in sync yet";
  }

  async #testBucket(): Promise<void> {
    this.#nextTestMs = Number.POSITIVE_INFINITY;
    try {
      await this.#access.store.checkAccess();
      // The leader could not list this replica while the bucket failed.
      if (this.#bucket === "denied" || this.#bucket === "unavailable") this.#sinceMs = undefined;
      this.#bucket = "works";
    } catch (error) {
      this.#bucket = DENIALS.includes(httpStatusOf((error as Error).cause) ?? 0) ? "denied" : "unavailable";
      this.#problem = messageOf(error);
    }
    // Also after a success, because an outage may begin while the replica waits to be listed.
    this.#nextTestMs = this.#member.deps.clock.monotonicMs() + RETRY_MS;
  }
}
