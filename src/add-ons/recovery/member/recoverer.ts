/**
 * Decides when a replica attempts a recovery. It serves the command, and without a leader it
 * watches the record. The code of an attempt is loaded on first use.
 */

import { dirname } from "node:path";
import { backoffMs } from "../../../base/async/backoff.ts";
import { settlesWithin } from "../../../base/async/waiting.ts";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import { discardRecoverySnapshot } from "../../../server/directory/transitions.ts";
import { openBucket } from "../../continuous-backup/bucket/open-bucket.ts";
import { TimedBucket } from "../../continuous-backup/bucket/timed-bucket.ts";
import { listTimelines } from "../../continuous-backup/format/listing.ts";
import type { Responses } from "../../joining/protocol.ts";
import type { Verdict } from "../../joining/recovery.contract.ts";
import { SOME_CLUSTER } from "../../joining/replica-record.ts";
import type { CommandHandler } from "../command/handler.ts";
import { Mailbox } from "../command/mailbox.ts";
import { initAdvice } from "../owner/commands.ts";
import { rankIn } from "../protocol/generation.ts";
import { currentGeneration, quorumLossAdvice, type Survey, whyNotRecover } from "../protocol/recovery-step.ts";
import { type RecordAccess, type RecoveryContext, readRecord, reasonOf, whyNotEntitled } from "../replica/context.ts";
import { digestOf } from "../replica/local-replica.ts";
import { notesOf } from "../replica/notes.ts";
import { surveyOf } from "../replica/survey.ts";

const READ_EVERY_MS = 900;
/** A slow bucket must not delay a replica that could join. */
const READ_WAIT_MS = 250;
const RETRY_MS = 2000;
const RETRY_MS_MAX = 15_000;

export class Recoverer {
  /** Of the join protocol's last round. */
  responses: Responses = new Map();
  readonly #context: RecoveryContext;
  readonly #onProgress: (status: string) => void;
  #handler: CommandHandler | undefined;
  #reading: Promise<unknown> | undefined;
  #readMs = Number.NEGATIVE_INFINITY;
  #failures = 0;
  /** The result of the last attempt, which holds for that version of the record until `untilMs`. */
  #last: { readonly verdict: Verdict; readonly version: string | undefined; readonly untilMs: number } | undefined;

  constructor(context: RecoveryContext, onProgress: (status: string) => void) {
    this.#context = context;
    this.#onProgress = onProgress;
  }

  /** `seenClusters` are the IDs that a replica without data knows. Calls must not overlap. */
  async step(isStranded: boolean, seenClusters: readonly string[]): Promise<Verdict> {
    await this.#serveCommand();
    if (this.#hasClaim) return { outcome: "recover" };
    this.#context.local.lacksSpace &&= isStranded;
    if (!isStranded) return { outcome: "wait" };
    const context = this.#context;
    const survey = surveyOf(context, this.responses, []);
    const order = survey.replicas.find((one) => one.order?.instance === context.client.instance)?.order;
    if (order !== undefined) {
      return this.#attempt(async () => {
        await (await this.#loadHandler()).obey(order.withoutBackup, this.#onProgress);
        return { outcome: this.#hasClaim ? "recover" : "wait" };
      });
    }
    if (survey.replicas.some(({ hasLeader }) => hasLeader)) return { outcome: "wait" };
    return context.record === undefined ? { outcome: "unused" } : this.#byRecord(context.record, survey, seenClusters);
  }

  get #hasClaim(): boolean {
    return notesOf(this.#context.file).claim !== undefined;
  }

  async #serveCommand(): Promise<void> {
    const { config, deps } = this.#context;
    try {
      const request = await new Mailbox(deps.disk, config.dataDirectory).read("request");
      if (request === undefined) return;
      await (await this.#loadHandler()).serve(request);
      await this.#removeUnusedSnapshot();
    } catch (error) {
      deps.logger.warn({ error: reasonOf(error) }, "failed to serve the recovery command");
    }
  }

  async #loadHandler(): Promise<CommandHandler> {
    this.#handler ??= new (await import("../command/handler.ts")).CommandHandler(this.#context);
    return this.#handler;
  }

  async #byRecord(access: RecordAccess, survey: Survey, seenClusters: readonly string[]): Promise<Verdict> {
    const context = this.#context;
    const { policy, local, deps } = context;
    await this.#read(access);
    const { view, problem, url } = access.store;
    const last = this.#last?.version === view?.version && deps.clock.monotonicMs() < (this.#last?.untilMs ?? 0) ? this.#last : undefined;
    local.canRestore = false;
    if (view === undefined || problem !== undefined) return { outcome: "wait", reason: problem ?? `checking the backup at ${url}` };
    const { record, staleMs } = view;
    if (view.opening !== undefined || (record === undefined && local.member !== undefined)) return { outcome: "open" };
    if (record === undefined) return last?.verdict ?? this.#attempt(() => this.#withoutRecord(access));
    await local.observer.onRead(view, policy.volumeTimeoutMs);
    const current = currentGeneration(record.generation, survey);
    const unknown = seenClusters.find((id) => id !== SOME_CLUSTER && rankIn(current, digestOf(id)) < 0);
    const reason =
      whyNotEntitled(context, record) ??
      (unknown && `this replica knows cluster ${unknown}, which the cluster record does not name; ${quorumLossAdvice(policy)}`) ??
      whyNotRecover(record, staleMs, survey, policy);
    if (reason !== undefined) return { outcome: "wait", reason };
    local.canRestore = last === undefined || this.#failures === 0;
    const attempt = async (): Promise<Verdict> =>
      (await import("../steps/automatic.ts")).recoverAutomatically(context, access, this.#onProgress);
    return last?.verdict ?? this.#attempt(attempt);
  }

  async #withoutRecord(access: RecordAccess): Promise<Verdict> {
    const { policy, deps, signal } = this.#context;
    const backup = this.#context.backup as BackupConfig;
    const advice = initAdvice(backup, access);
    const { address } = backup;
    if (address.kind === "file" && !(await deps.disk.exists(dirname(address.directory)))) return { outcome: "wait", reason: advice };
    const bucket = new TimedBucket(await openBucket(address, "member"), address.url, deps.clock);
    const timelines = await listTimelines(bucket, signal).finally(() => bucket.close());
    if (timelines.length === 0) return { outcome: "unused", advice };
    return { outcome: "wait", reason: `${address.url} has the backup of a store, but no cluster record; ${quorumLossAdvice(policy)}` };
  }

  async #read(access: RecordAccess): Promise<void> {
    const { clock } = this.#context.deps;
    if (this.#reading !== undefined || clock.monotonicMs() - this.#readMs < READ_EVERY_MS) return;
    this.#readMs = clock.monotonicMs();
    // The store keeps the result or the problem.
    this.#reading = Promise.allSettled([readRecord(this.#context, access)]).then(() => {
      this.#reading = undefined;
    });
    await settlesWithin(clock, READ_WAIT_MS, this.#reading);
  }

  async #attempt(work: () => Promise<Verdict>): Promise<Verdict> {
    const { deps, backup, record, signal } = this.#context;
    let verdict: Verdict;
    try {
      verdict = await work();
      this.#failures = 0;
    } catch (error) {
      this.#failures += 1;
      verdict = {
        outcome: "wait",
        reason: `cannot ${backup ? `restore the backup at ${backup.address.url}` : "recover"}: ${reasonOf(error)}`,
      };
    }
    this.#context.local.isRestoring = false;
    await this.#removeUnusedSnapshot();
    signal.throwIfAborted();
    const holdsMs = verdict.outcome === "unused" ? RETRY_MS_MAX : backoffMs(this.#failures, RETRY_MS, RETRY_MS_MAX);
    this.#last = { verdict, version: record?.store.view?.version, untilMs: deps.clock.monotonicMs() + holdsMs };
    return verdict;
  }

  async #removeUnusedSnapshot(): Promise<void> {
    if (!this.#hasClaim) await discardRecoverySnapshot(this.#context);
  }
}
