/**
 * The components of one server instance, as they see each other.
 *
 * They depend on each other in cycles: Raft feeds the apply loop, which reports back to Raft.
 * `server.ts` builds them in the order of the fields below. While a component is being built, it
 * may read only earlier fields. Its callbacks run later and may read any field.
 */

import type { Timers } from "../base/async/timers.ts";
import type { ClusterId, MemberId } from "../base/ids.ts";
import type { PeerTransport } from "../peer/index.ts";
import type { AutopilotActions } from "./autopilot/actions.ts";
import type { Autopilot } from "./autopilot/autopilot.ts";
import type { ClusterVersionDecider } from "./background/cluster-version.ts";
import type { ContinuousBackup } from "./backup.contract.ts";
import type { ServerConfig, ServerDependencies } from "./config.ts";
import type { Peers } from "./consensus/peers.ts";
import type { RequestIdGenerator } from "./consensus/request-id.ts";
import type { JoinLoop } from "./joining/join-loop.ts";
import type { ServerObserver } from "./observer.ts";
import type { Shutdown } from "./shutdown.ts";
import type { SnapshotInstaller } from "./snapshots/installer.ts";
import type { Snapshots } from "./snapshots/snapshots.ts";
import type { Booted } from "./start/booted.ts";
import type { Joining } from "./start/joining.ts";
import type { Quarantine } from "./start/quarantine.ts";
import type { Startup } from "./start/startup.ts";
import type { ApplyLoop } from "./state/apply-loop.ts";
import type { State } from "./state/state.ts";
import type { Background } from "./wiring/background.ts";
import type { Consensus } from "./wiring/consensus.ts";
import type { Requests } from "./wiring/requests.ts";
import type { Watches } from "./wiring/watches.ts";

export interface Member {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly transport: PeerTransport;
  readonly observer: ServerObserver;
  readonly booted: Booted;
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly requestTimeoutMs: number;
  readonly electionTicks: number;
  /** Canceled when the member stops. */
  readonly timers: Timers;
  readonly ids: RequestIdGenerator;
  /** Replaced when a snapshot is installed, so read it again after every `await`. */
  state: State;

  readonly autopilotActions: AutopilotActions;
  readonly startup: Startup;
  readonly shutdown: Shutdown;
  readonly quarantine: Quarantine;
  readonly peers: Peers;
  readonly clusterVersion: ClusterVersionDecider;
  readonly installer: SnapshotInstaller;

  readonly snapshots: Snapshots;
  readonly consensus: Consensus;
  readonly watches: Watches;
  readonly background: Background;
  readonly backup: ContinuousBackup | undefined;
  readonly applyLoop: ApplyLoop;
  readonly joining: Joining;
  readonly requests: Requests;
  /** These two are undefined without `--autopilot`, unless the member is a replica. */
  readonly joinLoop: JoinLoop | undefined;
  readonly autopilot: Autopilot | undefined;
}

export function isLearner({ state, memberId }: Member): boolean {
  return state.membership.get(memberId)?.isLearner === true;
}

/** As in etcd, a learner serves few requests. A ready replica or a demoted voter serves all. */
export function rejectsAsLearner(member: Member): boolean {
  if (!isLearner(member)) return false;
  const { config, state, memberId, joinLoop } = member;
  return config.replica === undefined || config.standby === true ? !state.membership.isDemoted(memberId) : joinLoop?.hasResumed !== true;
}
