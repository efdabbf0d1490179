/**
 * Applies the rule of `owner-step.ts` on one member: it writes its store into the cluster record if
 * it may, and fences the member while the record names another store.
 *
 * Invariant: a member uploads only after it has read or written a record that names its store. A
 * write that has failed gives no permission.
 *
 * Invariant: a failing bucket never stops a member that serves, and delays the start of an accepted
 * store only briefly. `acceptance.ts` says which stores those are.
 *
 * Invariant: a store that has read a record which does not name it stays rejected, also after a
 * restart, until it reads one that does.
 */
import { InvariantError } from "../../../base/assert.ts";
import { pauseUnlessAborted } from "../../../base/async/waiting.ts";
import { NO_MEMBER } from "../../../base/ids.ts";
import type { RecordConfig } from "../../../config/recovery-settings.ts";
import { damageIn } from "../../../server/failures/damage.ts";
import type { ConditionalBucket } from "../../continuous-backup/bucket/bucket.ts";
import { ArchiveError, BucketError, messageOf } from "../../continuous-backup/errors.ts";
import { readSummaries } from "../../continuous-backup/format/lineage.ts";
import type { UploadContext, UploadOwner } from "../../continuous-backup/upload/context.ts";
import { replaces } from "../protocol/generation.ts";
import { type ClusterRecord, type Owner, succession } from "../protocol/record.ts";
import { RecordStore, type RecordView } from "../replica/record-store.ts";
import { Acceptance, type StandingReport } from "./acceptance.ts";
import { commandFor } from "./commands.ts";
import { type OwnerSite, readEarlierOwner, updateEarlierOwner } from "./earlier-owner.ts";
import { type OwnerFacts, type OwnerStep, ownerStep } from "./owner-step.ts";
import { type Provenance, provenanceOf, storeNameOf } from "./provenance.ts";

export interface OwnerSettings {
  readonly record: RecordConfig;
  readonly owner: Owner;
  /** The lease of its heartbeats, or 0 for a member that writes none. */
  readonly leaseMs: number;
  readonly backupBucket: ConditionalBucket;
  /** It is closed with the member. */
  readonly recordBucket: ConditionalBucket;
}

// `doctor` recognizes these texts.
const FOREIGN = "the backup belongs to another store";
const UNACCEPTED = "this store waits to be accepted at its backup URL";
const SUPERSEDED = "a recovery has replaced its cluster. It joins the new one if it reaches that, and keeps its data";

/** How long a start waits for a bucket that does not respond, and how often it tries one that fails. */
const START_MS = 5000;
const START_ATTEMPTS = 3;
const START_RETRY_MS = 100;
/** Between the checks of a member that may not upload yet. */
const RETRY_MS = 2000;
const SWAP_ATTEMPTS = 5;

export class Ownership implements UploadOwner {
  rejection: string | undefined;
  advice: string | undefined;
  readonly #context: UploadContext;
  readonly #settings: OwnerSettings;
  readonly #records: RecordStore;
  readonly #acceptance: Acceptance;
  readonly #endStreams: () => void;
  readonly #tried = Promise.withResolvers<void>();
  readonly #served = Promise.withResolvers<void>();
  readonly #readable = Promise.withResolvers<void>();
  #hasTried = false;
  #isReadable = false;
  #isReleased = false;
  /** The store's name when the last check found it in the record. */
  #confirmedAs: string | undefined;
  /** Why a member that serves must not upload. */
  #problem: string | undefined;
  /** What the current check has read keeps the member from serving, unless its write succeeds. */
  #doubt: "foreign" | "offered" | undefined;
  #checking: Promise<void> | undefined;
  #running: Promise<void> | undefined;

  constructor(context: UploadContext, settings: OwnerSettings, endStreams: () => void) {
    const { member, signal } = context;
    this.#context = context;
    this.#settings = settings;
    this.#records = new RecordStore(settings.recordBucket, settings.record.address.url, member.deps, signal, settings.leaseMs);
    this.#acceptance = new Acceptance(context, settings.record.address);
    this.#endStreams = endStreams;
    this.#allowReadsWithoutQuorum().catch((error: unknown) => member.shutdown.onError(error));
  }

  get pending(): Promise<void> | undefined {
    return this.#hasTried ? undefined : this.#tried.promise;
  }

  get pendingForReads(): Promise<void> | undefined {
    return this.#isReadable ? undefined : this.#readable.promise;
  }

  get report(): StandingReport {
    return this.#acceptance.reportOf(this.#isServing);
  }

  start(): Promise<void> {
    this.#running ??= this.#run();
    return this.#served.promise;
  }

  async check(): Promise<string | undefined> {
    // A rejected member checks often enough by itself.
    if (this.rejection === undefined) await this.#check();
    return this.advice ?? this.#problem;
  }

  async confirm(mustReread: boolean): Promise<void> {
    if (mustReread || this.#confirmedAs !== storeNameOf(this.#context.member)) await this.#check();
    if (this.#confirmedAs === undefined) throw new ArchiveError(this.advice ?? this.#problem ?? UNACCEPTED);
  }

  release(): Promise<boolean> {
    this.#isReleased = true;
    const { standing, name } = this.#acceptance;
    return standing === undefined || standing === "rejected" ? Promise.resolve(true) : this.#acceptance.note("released", name);
  }

  async closed(): Promise<void> {
    await Promise.allSettled([this.#running, this.#checking]);
    await this.#acceptance.settled();
    this.#settings.recordBucket.close();
  }

  get #isServing(): boolean {
    return this.#hasTried && this.rejection === undefined;
  }

  get #ownerSite(): OwnerSite {
    return { bucket: this.#settings.backupBucket, clock: this.#context.member.deps.clock, signal: this.#context.signal };
  }

  /** The check needs a quorum. Without one, serializable reads wait as long as for a failing bucket. */
  async #allowReadsWithoutQuorum(): Promise<void> {
    const { member, signal } = this.#context;
    const isWaiting = (): boolean => this.#running === undefined && !signal.aborted;
    await this.#acceptance.loaded;
    do await pauseUnlessAborted(member.deps.clock, START_MS, signal);
    while (isWaiting() && member.consensus.leadership.leader !== NO_MEMBER);
    if (isWaiting() && ["accepted", "presumed"].includes(this.#acceptance.standing ?? "")) this.#allowReads();
  }

  #allowReads(): void {
    this.#isReadable = true;
    this.#readable.resolve();
  }

  async #run(): Promise<void> {
    const { member, limits, signal } = this.#context;
    const { clock } = member.deps;
    const unreachable = (reason: string): Promise<void> => this.#withoutRecord(reason).catch((error) => member.shutdown.onError(error));
    const deadline = clock.timer(START_MS, () => void unreachable(`no response within ${START_MS / 1000} s`));
    for (let attempt = 1; !signal.aborted; attempt += 1) {
      try {
        await this.#check();
      } catch (error) {
        if (signal.aborted || member.shutdown.stopped !== undefined) break;
        if (error instanceof InvariantError || damageIn(error) !== undefined) member.shutdown.onError(error);
        else if (attempt >= START_ATTEMPTS || this.#hasTried) await unreachable(messageOf(error));
      }
      if (this.#hasTried) deadline.cancel();
      await pauseUnlessAborted(clock, this.#confirmedAs ? limits.recheckMs : this.#hasTried ? RETRY_MS : START_RETRY_MS, signal);
    }
    deadline.cancel();
    this.#tried.resolve();
    this.#served.reject(member.shutdown.stopped ?? signal.reason);
  }

  async #withoutRecord(reason: string): Promise<void> {
    const { member, signal } = this.#context;
    const isDecided = (): boolean => this.#isServing || this.#doubt !== undefined || this.#isReleased || signal.aborted;
    await this.#acceptance.loaded;
    const standing = isDecided() ? undefined : await this.#acceptance.withoutRecord();
    if (isDecided()) return;
    if (this.#acceptance.standing === "rejected") return this.#reject();
    if (standing === undefined) return this.#block(UNACCEPTED, `${reason}. Repair the bucket, or remove the backup with --backup-url none`);
    await this.#acceptance.note(standing, this.#acceptance.name);
    if (isDecided() || this.#acceptance.standing !== standing) return;
    member.deps.logger.warn({ error: reason }, "cannot check which store owns the backup; serving meanwhile");
    this.#open();
  }

  #check(): Promise<void> {
    this.#checking ??= this.#decide()
      .catch(async (error: unknown) => {
        if (!this.#context.signal.aborted) await this.#onFailure(error);
        throw error;
      })
      .finally(() => {
        this.#checking = undefined;
        this.#doubt = undefined;
      });
    return this.#checking;
  }

  async #onFailure(error: unknown): Promise<void> {
    if (this.#doubt === undefined) return;
    this.#block(UNACCEPTED, messageOf(error));
    await this.#acceptance.note(this.#doubt === "foreign" ? "rejected" : "released");
  }

  async #decide(): Promise<void> {
    const { member, config, signal } = this.#context;
    await this.#acceptance.loaded;
    for (let attempt = 0; attempt < SWAP_ATTEMPTS; attempt += 1) {
      const view = await this.#records.read();
      const store = await provenanceOf(member, this.#acceptance.standing === "rejected" ? undefined : this.#acceptance.name);
      const step = await this.#stepFor(view, store);
      if (step === "current") return this.#accept(store);
      if (step === "reject") return this.#reject(view.record !== undefined && replaces(view.record.generation, store.name));
      if (step === "await-lease") return this.#block(UNACCEPTED, "the cluster that it replaces has failover, and must stop first");
      if (step === "missing") return this.#miss(store);
      await member.consensus.barrier.confirm(signal);
      // The write would undo the clean stop of its own cluster.
      if (this.#isReleased) return;
      const record = this.#recordFor(view, store, step === "keep");
      if ((await this.#records.swap(view, record)) === undefined) continue;
      await this.#accept(store);
      if (step === "keep") return;
      member.deps.logger.info({ url: config.address.url, store: store.name }, "this store now owns the backup");
      const error = await updateEarlierOwner(this.#ownerSite, record);
      if (error !== undefined) member.deps.logger.warn({ error }, "a replaced store that runs 0.10.0 may keep serving");
      return;
    }
    throw new BucketError(`cannot write the cluster record at ${this.#records.url}, because it keeps changing`);
  }

  async #stepFor(view: RecordView, store: Provenance): Promise<OwnerStep> {
    const { bucket, signal } = this.#context;
    const { record, owner } = this.#settings;
    const [wasRejected, isStarting] = [this.#acceptance.standing === "rejected", this.#confirmedAs === undefined];
    const facts: OwnerFacts = { ...view, store, ephemeral: owner.ephemeral === true, wasRejected, isStarting };
    const step = ownerStep(facts);
    const isForeign = view.record !== undefined && step !== "current" && view.record.generation.cluster !== store.formerName;
    this.#doubt = step === "keep" ? "offered" : isForeign ? "foreign" : undefined;
    if (step !== "look") return step;
    const [timelines, earlier] = await Promise.all([readSummaries(bucket, signal), readEarlierOwner(this.#ownerSite)]);
    const wasAccepted = view.record === undefined && (await this.#acceptance.wasAccepted());
    return ownerStep({ ...facts, surroundings: { timelines, earlier, wasAccepted, mayBeUnmounted: record.address.kind === "file" } });
  }

  #recordFor(view: RecordView, store: Provenance, isKept: boolean): ClusterRecord {
    const { consensus, state, deps } = this.#context.member;
    const { owner, leaseMs } = this.#settings;
    const base = isKept
      ? { ...(view.record as ClusterRecord), stop: undefined, isReleased: undefined, offer: undefined }
      : { ...succession(view, store.name, store.replaces), size: state.membership.size, peerUrls: [], failover: false };
    const position = { term: consensus.driver.term, index: state.appliedIndex, revision: state.store.revision };
    // A version promises at least the rest of the previous one's lease.
    const lease = { leaseMs: Math.max(leaseMs, (view.record?.leaseMs ?? 0) - view.staleMs), timeMs: deps.clock.wallMs() };
    return { ...base, ...owner, ...position, ...lease };
  }

  async #accept({ name }: Provenance): Promise<void> {
    this.#doubt = undefined;
    if (!this.#isReleased) await this.#acceptance.note("accepted", name);
    this.#confirmedAs = name;
    this.#problem = undefined;
    this.#open();
  }

  #miss({ name }: Provenance): Promise<void> {
    const cure = `Mount its volume. If the record is deleted, run: ${this.#promotion(name)}`;
    this.#confirmedAs = undefined;
    this.#problem = `${this.#records.url} has no cluster record, although this store was accepted there. ${cure}`;
    return this.#withoutRecord(this.#problem);
  }

  async #reject(isSuperseded = false): Promise<void> {
    const { member } = this.#context;
    const choices = "To restore the backup or join its cluster, move the data directory away. To keep this store, give it its own URL";
    const takeover = `To make it the current one, stop the other store and run: ${this.#promotion(storeNameOf(member))}`;
    const follows = isSuperseded && member.config.isReplica === true;
    this.#block(FOREIGN, follows ? SUPERSEDED : `this store's data is unchanged. ${choices}. ${takeover}`);
    await this.#acceptance.note("rejected");
  }

  #promotion(name: string): string {
    return `${commandFor("backup promote", this.#context.config, this.#settings.record)} --store ${name}`;
  }

  #block(state: string, details: string): void {
    const { deps, observer } = this.#context.member;
    const [before, reason] = [this.rejection, `${state}: ${details}`];
    const isNews = reason !== this.advice;
    this.rejection = `holdfast: ${state}; its log says what to do`;
    this.advice = reason;
    this.#confirmedAs = undefined;
    this.#endWait();
    this.#endStreams();
    if (isNews) observer.onWaiting?.(reason);
    if (before === this.rejection) return;
    deps.logger.error({ url: this.#context.config.address.url, reason }, "this member does not serve");
    observer.onWarning?.("HOLDFAST_BACKUP_FAILING", `this member does not serve, because ${reason}`);
  }

  #open(): void {
    const wasRejected = this.rejection !== undefined;
    this.rejection = undefined;
    this.advice = undefined;
    this.#endWait();
    this.#served.resolve();
    if (wasRejected) this.#context.member.observer.onWaiting?.(undefined);
  }

  #endWait(): void {
    this.#hasTried = true;
    this.#allowReads();
    this.#tried.resolve();
  }
}
