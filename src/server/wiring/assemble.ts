/** Builds the components of a booted member, in an order that the compiler checks. */
import { rpcError } from "../../api/rpc-errors.ts";
import { BytePool } from "../../base/async/byte-pool.ts";
import { Timers } from "../../base/async/timers.ts";
import { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import { ClusterVersionDecider } from "../background/cluster-version.ts";
import type { ServerConfig } from "../config/config.ts";
import { indexPlace } from "../config/directories.ts";
import { RequestIdGenerator } from "../consensus/request-id.ts";
import { Quarantine } from "../healing/quarantine.ts";
import { AutopilotActions } from "../member/autopilot-actions.ts";
import type { Booted } from "../member/booted.ts";
import type { ServerObserver } from "../member/observer.ts";
import type { MemberBase } from "../member/parts.ts";
import { Peers } from "../member/peers.ts";
import { type FetchMembers, runningCluster } from "../start/running-members.ts";
import type { StateOptions } from "../state/state.ts";
import type { AddOns, Joining } from "./add-ons.ts";
import { createApplyLoop } from "./apply.ts";
import { createBackground } from "./background.ts";
import { createConsensus } from "./consensus.ts";
import { SnapshotInstaller } from "./installer.ts";
import type { Assembled, Member } from "./member.ts";
import { createPublisher } from "./publisher.ts";
import { createRequests } from "./requests.ts";
import { Shutdown } from "./shutdown.ts";
import { Startup } from "./startup.ts";
import { createSnapshots } from "./storage.ts";
import { createWatches } from "./watches.ts";

interface Assembly {
  readonly config: ServerConfig;
  readonly transport: PeerTransport;
  readonly observer: ServerObserver;
  readonly addOns: AddOns;
  readonly joining: Joining | undefined;
  readonly fetchMembers: FetchMembers;
}

export type WholeMember = Member & { readonly startup: Startup; readonly shutdown: Shutdown };

/** Adds components to the one object that all share, and to its type. */
function add<Earlier extends object, More>(member: Earlier, more: More): asserts member is Earlier & More {
  // With Object.assign, V8 would turn the member into a hash table.
  Object.defineProperties(member, Object.getOwnPropertyDescriptors(more));
}

/** A component that is built before one that it needs does not compile. */
export function assemble(
  { config, transport, observer, addOns, joining, fetchMembers }: Assembly,
  booted: Booted,
  stateOptions: Omit<StateOptions, "backend">,
): WholeMember {
  const { deps, memberId, clusterId } = booted;
  const assembled: Assembled = () => whole;
  const member: MemberBase = {
    config,
    deps,
    transport,
    observer,
    booted,
    memberId,
    clusterId,
    requestTimeoutMs: 5000 + 2 * config.electionMs,
    electionTicks: Math.max(1, Math.floor(config.electionMs / config.heartbeatMs)),
    timers: new Timers(deps.clock),
    ids: new RequestIdGenerator(memberId, deps.random),
    pool: deps.pool ?? new BytePool(deps.clock),
    scheduler: deps.scheduler ?? new Scheduler(deps.clock, deps.defer),
    state: booted.state,
    autopilotActions: new AutopilotActions({ ...deps, onAction: (kind) => observer.onAutopilotAction?.(kind) }),
    // A superseded replica joins the backup's new owner by itself.
    whyFenced: () =>
      (whole.manager?.isSuperseded?.() === true ? undefined : whole.backup?.owner?.rejection) ?? whole.manager?.whyFenced?.(),
    clusterAt: (url) => runningCluster({ deps, fetchMembers }, [url]),
  };
  add(member, { startup: new Startup(assembled), shutdown: new Shutdown(assembled) });
  add(member, { installer: new SnapshotInstaller(assembled, { ...stateOptions, indexPlace: indexPlace(config, deps) }) });
  add(member, { snapshots: createSnapshots(member, assembled) });
  add(member, { consensus: createConsensus(member, assembled), watches: createWatches(member) });
  add(member, { publisher: createPublisher(member, assembled) });
  add(member, { peers: new Peers(member) });
  add(member, { quarantine: new Quarantine(member), clusterVersion: new ClusterVersionDecider(member) });
  add(member, { background: createBackground(member, assembled) });
  const endStreams = (): void => whole.requests.services.stop(rpcError("no-leader"));
  add(member, { backup: addOns.createBackup?.(member, endStreams), jobAdmission: addOns.createAdmission?.(member.background.space.view) });
  add(member, { applyLoop: createApplyLoop(member, assembled) });
  add(member, { requests: createRequests(member, assembled) });
  add(member, { diagnostics: addOns.createDiagnostics?.(member), manager: joining?.manage(member) });
  const whole: WholeMember = member;
  return whole;
}
