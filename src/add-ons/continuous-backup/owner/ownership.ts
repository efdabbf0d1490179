/**
 * Applies the rule of `claim-step.ts` on one member: it claims the backup URL, and fences the member
 * while the URL belongs to another store.
 *
 * Invariant: a member uploads only after a check has shown that its store is the owner or a guest.
 *
 * Invariant: a failing bucket delays a start only briefly, and never stops a member that serves. The
 * member keeps checking, and stops serving as soon as it has read another store's claim.
 *
 * Invariant: a rejection outlasts a restart. Only a later check or `--backup-restore off` ends it.
 */
import { InvariantError } from "../../../base/assert.ts";
import { pauseUnlessAborted } from "../../../base/async/waiting.ts";
import { NO_MEMBER } from "../../../base/ids.ts";
import { damageIn } from "../../../server/failures/damage.ts";
import type { BackupOwner } from "../../../server/member/add-ons.contract.ts";
import type { ConditionalBucket } from "../bucket/bucket.ts";
import { ArchiveError, BucketError, messageOf } from "../errors.ts";
import { CLAIM_PATH } from "../format/claim.ts";
import { readSummaries, timelinesText } from "../format/lineage.ts";
import type { UploadContext } from "../upload/context.ts";
import { claimStep, isEntitled } from "./claim-step.ts";
import { ClaimStore } from "./claim-store.ts";
import { provenanceOf } from "./provenance.ts";
import { readRejection, writeRejection } from "./rejection-file.ts";

// Clients and probes get this text, so it omits the URL. `doctor` recognizes it.
const ADVICE =
  "This store's data is unchanged. To restore the backup or join its cluster, move the data directory away. " +
  "To keep this store, give it its own backup URL, or take the URL over with --backup-restore off (backupRestore) for one start";
const NO_TIMELINE = `which has no timeline. If that store no longer exists, delete "${CLAIM_PATH}" in the backup`;

/** How long a start waits for a bucket that does not respond, and how often it tries one that fails. */
const START_MS = 5000;
const START_ATTEMPTS = 3;
const START_RETRY_MS = 100;
/** Between the checks of a member that is rejected, or has no result yet. */
const RETRY_MS = 3000;
const SWAP_ATTEMPTS = 3;

type Context = Pick<UploadContext, "member" | "config" | "limits" | "bucket" | "signal">;

export class Ownership implements BackupOwner {
  rejection: string | undefined;
  readonly #context: Context;
  readonly #claims: ClaimStore;
  readonly #endStreams: () => void;
  readonly #tried = Promise.withResolvers<void>();
  readonly #served = Promise.withResolvers<void>();
  readonly #readable = Promise.withResolvers<void>();
  #hasTried = false;
  #isReadable = false;
  #isAdmitted = false;
  #mustTake: boolean;
  /** The current check has read a claim that will probably reject this store. */
  #isSuspect = false;
  #seen: { readonly version: string | undefined; readonly sinceMs: number } | undefined;
  /** The owners in the rejection file, as JSON, once this process has written or removed it. */
  #saved: string | undefined;
  #checking: Promise<void> | undefined;
  #running: Promise<void> | undefined;

  constructor(context: Context, conditional: ConditionalBucket, endStreams: () => void) {
    const { member, config, signal } = context;
    this.#context = context;
    this.#claims = new ClaimStore(conditional, { ...member.deps, url: config.address.url, signal });
    this.#endStreams = endStreams;
    // A store in memory is `off` without an operator's word.
    this.#mustTake = config.restore === "off" && !member.config.inMemory;
    if (config.restore === "off") this.#endWait();
    else void this.#allowReadsWithoutQuorum();
  }

  get pending(): Promise<void> | undefined {
    return this.#hasTried ? undefined : this.#tried.promise;
  }

  get pendingForReads(): Promise<void> | undefined {
    return this.#isReadable ? undefined : this.#readable.promise;
  }

  start(): Promise<void> {
    this.#running ??= this.#run();
    return this.#served.promise;
  }

  /** Resolves after the context's signal, when it no longer reads the store. */
  async closed(): Promise<void> {
    await Promise.allSettled([this.#running, this.#checking]);
  }

  /** Resolves if the member may upload. @throws why it may not */
  async confirm(mustReread = false): Promise<void> {
    if (mustReread || !this.#isAdmitted) await this.#check();
    if (this.rejection !== undefined) throw new ArchiveError(this.rejection);
  }

  /** The check needs a quorum. Without one, serializable reads wait as long as for a failing bucket. */
  async #allowReadsWithoutQuorum(): Promise<void> {
    const { member, signal } = this.#context;
    const isWaiting = (): boolean => this.#running === undefined && !signal.aborted;
    do await pauseUnlessAborted(member.deps.clock, START_MS, signal);
    while (isWaiting() && member.consensus.leadership.leader !== NO_MEMBER);
    if (isWaiting() && (await readRejection(this.#context)) === undefined) this.#allowReads();
  }

  #allowReads(): void {
    this.#isReadable = true;
    this.#readable.resolve();
  }

  async #run(): Promise<void> {
    const { member, limits, signal } = this.#context;
    const { clock, logger } = member.deps;
    if (this.#mustTake) await this.#save(undefined);
    const owners = await readRejection(this.#context);
    const stopWaiting = (): void => {
      if (this.#hasTried) return;
      if (owners === undefined) this.#endWait();
      else this.#reject(owners, { note: "the bucket is unavailable, so this is the result of the last check" });
    };
    const deadline = clock.timer(START_MS, () => this.#isSuspect || stopWaiting());
    const startedMs = clock.monotonicMs();
    for (let attempt = 1; !signal.aborted; attempt += 1) {
      try {
        await this.#check();
      } catch (error) {
        if (signal.aborted || member.shutdown.stopped !== undefined) break;
        if (error instanceof InvariantError || damageIn(error) !== undefined) member.shutdown.onError(error);
        else if (!this.#hasTried && (attempt >= START_ATTEMPTS || clock.monotonicMs() - startedMs >= START_MS)) {
          logger.warn({ error: messageOf(error) }, `cannot check which store owns the backup${owners ? "" : "; serving meanwhile"}`);
          stopWaiting();
        }
      }
      await pauseUnlessAborted(clock, this.#isAdmitted ? limits.recheckMs : this.#hasTried ? RETRY_MS : START_RETRY_MS, signal);
    }
    deadline.cancel();
    this.#tried.resolve();
    this.#served.reject(member.shutdown.stopped ?? signal.reason);
  }

  #check(): Promise<void> {
    this.#checking ??= this.#decide().finally(() => {
      this.#checking = undefined;
      this.#isSuspect = false;
    });
    return this.#checking;
  }

  async #decide(): Promise<void> {
    const { member, bucket, signal, config } = this.#context;
    const { clock, logger } = member.deps;
    for (let attempt = 0; attempt < SWAP_ATTEMPTS; attempt += 1) {
      const view = await this.#claims.read();
      const { claim, version } = view;
      const store = await provenanceOf(this.#context);
      if (claim?.history === store.history) return this.#admit();
      if (this.#seen === undefined || this.#seen.version !== version) this.#seen = { version, sinceMs: clock.monotonicMs() };
      const staleMs = clock.monotonicMs() - this.#seen.sinceMs;
      // A recovered cluster does not wait for the listings, and a stranger waits however slow they are.
      if (isEntitled(store, claim)) this.#endWait();
      else this.#isSuspect = claim !== undefined && store.restoredFrom === undefined;
      const step = claimStep({ store, claim, staleMs, timelines: await readSummaries(bucket, signal), mustTake: this.#mustTake });
      if (step.outcome === "reject") {
        const owners = step.owners.map(({ name }) => name);
        this.#reject(owners, { timelines: timelinesText(step.owners) });
        return this.#save(owners);
      }
      // A claim would outlast a store in memory.
      if (step.outcome === "guest" || member.config.inMemory) return this.#admit();
      const result = await this.#claims.swap(view, step.claim);
      if (result === "written") logger.info({ url: config.address.url }, "this store now owns the backup");
      if (result !== "conflict") return this.#admit();
    }
    throw new BucketError(`cannot claim ${config.address.url}, because other processes keep writing its owner`);
  }

  /** The next check repeats a write that has failed. */
  async #save(owners: readonly string[] | undefined): Promise<void> {
    const text = JSON.stringify(owners ?? null);
    if (text !== this.#saved) this.#saved = (await writeRejection(this.#context, owners)) ? text : undefined;
  }

  async #admit(): Promise<void> {
    await this.#save(undefined);
    const wasRejected = this.rejection !== undefined;
    this.rejection = undefined;
    this.#isAdmitted = true;
    this.#mustTake = false;
    this.#endWait();
    if (wasRejected) this.#context.member.observer.onWaiting?.(undefined);
  }

  #reject(owners: readonly string[], details: Readonly<Record<string, string>>): void {
    const { member, config } = this.#context;
    const whose = owners.length === 0 ? NO_TIMELINE : `with timeline ${owners.join(", ")}`;
    const reason = `the backup belongs to another store, ${whose}. ${ADVICE}`;
    const before = this.rejection;
    this.rejection = `holdfast: ${reason}`;
    this.#isAdmitted = false;
    this.#endWait();
    this.#endStreams();
    if (before === this.rejection) return;
    member.deps.logger.error({ url: config.address.url, ...details, reason }, "this member does not serve");
    member.observer.onWarning?.("HOLDFAST_BACKUP_FAILING", `this member does not serve, because ${reason}`);
    member.observer.onWaiting?.(reason);
  }

  #endWait(): void {
    this.#hasTried = true;
    this.#allowReads();
    this.#tried.resolve();
    if (this.rejection === undefined) this.#served.resolve();
  }
}
