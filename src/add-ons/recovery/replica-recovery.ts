/**
 * Connects recovery to one server instance, from the locking of its data directory until it stops.
 */

import { readBackupFile } from "../../server/directory/backup-file.ts";
import type { PendingRecovery } from "../../server/member/add-ons.contract.ts";
import type { ServingMember } from "../../server/wiring/add-ons.ts";
import { fromMembers, type Responses } from "../joining/protocol.ts";
import type { MemberRecovery, MemberView, Recovery, Verdict } from "../joining/recovery.contract.ts";
import { SOME_CLUSTER } from "../joining/replica-record.ts";
import { Recoverer } from "./member/recoverer.ts";
import { RecoveringMember } from "./member/recovering-member.ts";
import { isSameCluster, replaces } from "./protocol/generation.ts";
import { parseStatus, type ReplicaStatus } from "./protocol/status.ts";
import { ClaimRenewal } from "./replica/claim-renewal.ts";
import type { RecoveryContext } from "./replica/context.ts";
import { digestOf } from "./replica/local-replica.ts";
import { notesOf } from "./replica/notes.ts";
import { learnFrom, statusIn } from "./replica/survey.ts";

export class ReplicaRecovery implements Recovery {
  readonly #context: RecoveryContext;
  readonly #recoverer: Recoverer;
  readonly #release: () => void;
  #renewal: ClaimRenewal | undefined;
  #running: RecoveringMember | undefined;
  /** From `prepare`, which has no member to report it yet. */
  #warning: string | undefined;

  /** `release` aborts the context's signal and closes its bucket. */
  constructor(context: RecoveryContext, release: () => void) {
    this.#context = context;
    this.#release = release;
    this.#recoverer = new Recoverer(context, (status) => {
      const reason = `recovering the cluster: ${status}`;
      if (this.#running === undefined) context.client.report(reason);
      else this.#running.progress = reason;
    });
  }

  async prepare(): Promise<void> {
    const context = this.#context;
    const { standing, recordUrl, store } = (await readBackupFile(context))?.verdict ?? {};
    if (standing !== "released" || recordUrl === undefined || store === undefined || recordUrl === context.record?.address.url) return;
    this.#warning = await (await import("./owner/former-backup.ts")).withdrawStop(context, recordUrl, store);
    if (this.#warning !== undefined) context.deps.logger.warn({ reason: this.#warning }, "failed to close the former backup");
  }

  status(): ReplicaStatus {
    return this.#context.local.status();
  }

  onRequest(value: unknown): void {
    const status = parseStatus(value);
    if (status !== undefined) this.#running?.onRequest(status);
  }

  onResponses(responses: Responses): Responses {
    learnFrom(this.#context, responses);
    this.#recoverer.responses = responses;
    const own = this.#context.local.generation;
    const isReplaced = (cluster: string | undefined): boolean => own !== undefined && cluster !== undefined && replaces(own, cluster);
    return new Map([...responses].filter(([, response]) => !isReplaced(statusIn(response)?.generation?.cluster)));
  }

  successorIn(responses: Responses, clusterIds: readonly string[]): string | undefined {
    const latest = this.#context.local.successor;
    if (latest === undefined) return undefined;
    const id = fromMembers(responses).find(({ cluster }) => isSameCluster(latest.cluster, digestOf(cluster.id)))?.cluster.id;
    const others = clusterIds.filter((one) => one !== id && one !== SOME_CLUSTER);
    return others.length > 0 && others.every((one) => replaces(latest, digestOf(one))) ? id : undefined;
  }

  withoutData(clusterIds: readonly string[]): Promise<Verdict> {
    this.#context.signal.throwIfAborted();
    return this.#recoverer.step(true, clusterIds);
  }

  pending(): PendingRecovery | undefined {
    const context = this.#context;
    const { claim } = notesOf(context.file);
    if (claim === undefined) return undefined;
    context.client.report(`recovering the cluster: writing the store of generation ${claim.generation.number}`);
    this.#renewal ??= new ClaimRenewal(context, claim.generation);
    const site = { ...context, onProgress: this.#renewal.onProgress };
    return {
      needsOwnData: claim.nextStep === "save",
      save: async (files) => (await import("./steps/found-generation.ts")).saveOwnData(site, claim, files),
      found: async () => (await import("./steps/found-generation.ts")).foundGeneration(site, claim),
    };
  }

  attach(member: ServingMember, view: MemberView): MemberRecovery {
    if (this.#warning !== undefined) member.observer.onWarning?.("HOLDFAST_CLUSTER_RECORD", this.#warning);
    this.#context.local.attach(member, view);
    this.#running = new RecoveringMember(this.#context, member, view, this.#recoverer);
    return this.#running;
  }

  async close(): Promise<void> {
    this.#release();
    await this.#running?.stopped;
  }
}
