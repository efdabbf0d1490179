/** How recovery (src/add-ons/recovery) attaches to a replica's join protocol. */

import type { MemberId } from "../../base/ids.ts";
import type { ServerConfig, ServerDependencies } from "../../server/config/config.ts";
import type { ClusterManager, PendingRecovery } from "../../server/member/add-ons.contract.ts";
import type { ServingMember } from "../../server/wiring/add-ons.ts";
import type { JoinClient } from "./join-client.ts";
import type { ReplicaConfig, Responses } from "./protocol.ts";
import type { ReplicaFile } from "./replica-record.ts";

/** A replica whose directory is locked. */
export interface ReplicaSite {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly replica: ReplicaConfig;
  readonly client: JoinClient;
  readonly file: ReplicaFile;
}

/** One for each server instance. */
export interface Recovery {
  /** Called first, before the member's files change. */
  prepare(): Promise<void>;
  /** The field `recovery` of this replica's requests and responses. */
  status(): unknown;
  /** Receives that field of a request. */
  onRequest(status: unknown): void;
  /** Returns the responses without those from clusters that are known to be replaced. */
  onResponses(responses: Responses): Responses;
  /** The ID of a responding cluster that has replaced these. */
  successorIn(responses: Responses, clusterIds: readonly string[]): string | undefined;
  /** Called after each round of a replica without data, with the clusters that it has seen. */
  withoutData(clusterIds: readonly string[]): Promise<Verdict>;
  /** The generation that this replica has won but not founded yet. */
  pending(): PendingRecovery | undefined;
  attach(member: ServingMember, view: MemberView): MemberRecovery;
  /** Resolves when it no longer uses the directory. */
  close(): Promise<void>;
}

export type Verdict =
  /** `holdfastutl init` has opened the backup URL, so the replicas may found a cluster by pledges. */
  | { readonly outcome: "open" }
  /** No backup has a store, so they may do that on an operator's word. `advice` says how to give it. */
  | { readonly outcome: "unused"; readonly advice?: string }
  | { readonly outcome: "wait"; readonly reason?: string | undefined }
  /** See {@link Recovery.pending}. */
  | { readonly outcome: "recover" };

export interface MemberView {
  readonly hasLeader: boolean;
  readonly isClosing: boolean;
}

type Hook = "start" | "whyFenced" | "untilWritable" | "recoveryState" | "keptWrites" | "onMemberStarted" | "onStopped";

export interface MemberRecovery extends Required<Pick<ClusterManager, Hook>> {
  readonly isSuperseded: boolean;
  /** Why it is fenced, or what a lost quorum needs. It may name the bucket. */
  readonly advice: string | undefined;
  /** Other addresses at which a successor may run. */
  readonly leads: readonly string[];
  /** Why a deploy must not stop the old replicas yet, which it does once this one is ready. */
  whyUnready(): string | undefined;
  /** Returns the field `lease` of the response. */
  onProbe(from: MemberId, body: Uint8Array): unknown;
  /** The leader has let it close. `isSaved` is defined if it is the last replica. */
  onConsent(isSaved: boolean | undefined): Promise<void>;
  /** It closes without a leader. `isSaved` says whether the backup has all its changes. */
  onLeaderlessClose(isSaved: boolean): Promise<void>;
}
