/** Attaches autopilot and the join protocol to a member. */
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import type { ClusterManager } from "../../server/member/add-ons.contract.ts";
import type { ServiceCore } from "../../server/services/core.ts";
import type { AddOns, ServingMember } from "../../server/wiring/add-ons.ts";
import { applicantAt } from "../joining/applicant/applicant.ts";
import { JoinClient } from "../joining/join-client.ts";
import { JoinLoop, type JoinLoopOptions } from "../joining/member/join-loop.ts";
import { singleVoterError } from "../joining/member/single-voter.ts";
import { type JoinNetwork, type JoinRequest, type JoinResponse, type ReplicaConfig, serveJoin } from "../joining/protocol.ts";
import type { Recovery, ReplicaSite } from "../joining/recovery.contract.ts";
import { ReplicaFile } from "../joining/replica-record.ts";
import { Autopilot } from "./autopilot.ts";
import { FinishingJobs } from "./finishing-jobs.ts";
import { reportOf } from "./probe.ts";

export interface JoiningOptions {
  /** Without it, the member cannot request to join a cluster. */
  readonly network: JoinNetwork | undefined;
  /** Present exactly if `ServerConfig.isReplica` is set. */
  readonly replica: ReplicaConfig | undefined;
  readonly createRecovery?: ((site: ReplicaSite) => Recovery) | undefined;
  /**
   * Present if the replicas are embedded in a program, which closes its workers before its member.
   */
  readonly hasActiveJobs?: ((core: ServiceCore) => Promise<boolean>) | undefined;
}

export function autopilotAndJoining(options: JoiningOptions): Pick<AddOns, "createJoining"> {
  return {
    createJoining(site) {
      const [{ config }, { replica }] = [site, options];
      const client = new JoinClient({ ...site, ...options });
      let locked: ReplicaSite | undefined;
      let recovery: Recovery | undefined;
      return {
        async applicant(deps) {
          // A takeover locks the directory a second time.
          if (replica !== undefined && locked?.deps !== deps) {
            locked = { config, deps, replica, client, file: await ReplicaFile.open({ config, deps }) };
            recovery = options.createRecovery?.(locked);
            await recovery?.prepare();
          }
          return applicantAt({ ...site, deps, joinClient: client, file: locked?.file, recovery });
        },
        manage: (member) => managerOf(member, { client, file: locked?.file, recovery }, options),
      };
    },
  };
}

function managerOf(member: ServingMember, options: JoinLoopOptions, { hasActiveJobs }: JoiningOptions): ClusterManager {
  const { client, file, recovery } = options;
  const { config } = member;
  const { replica } = client;
  const probed = (loop?: JoinLoop, lease?: unknown): Uint8Array =>
    utf8Bytes(JSON.stringify({ ...reportOf(member, loop), lease, backup: member.backup?.owner?.report ?? null }));
  // The leader may run autopilot although this member does not.
  if (config.autopilot !== true && replica === undefined) return { onProbe: () => probed() };
  const loop: JoinLoop = new JoinLoop(member, options, () => autopilot.admissions);
  const jobs = hasActiveJobs && new FinishingJobs(member.deps, () => hasActiveJobs(member.requests.core));
  const autopilot = new Autopilot(member, loop, jobs);
  const isSuperseded = (): boolean => loop.recovery?.isSuperseded === true;
  const respond = (request: JoinRequest): JoinResponse =>
    isSuperseded() ? autopilot.admissions.respondAsSuperseded(request) : autopilot.admissions.respond(request);
  return {
    start() {
      autopilot.start();
      loop.start();
      loop.recovery?.start();
    },
    async close() {
      await recovery?.close();
      await file?.settled();
    },
    isSuperseded,
    whyFenced: () => loop.recovery?.whyFenced(),
    recoveryState: () => loop.recovery?.recoveryState(),
    untilWritable: (context) => loop.recovery?.untilWritable(context),
    keptWrites: () => loop.recovery?.keptWrites(),
    onMemberStarted: (id) => loop.recovery?.onMemberStarted(id),
    onStopped: () => loop.recovery?.onStopped(),
    onProbe: (from, body) => probed(loop, loop.recovery?.onProbe(from, body)),
    onJoinRequest: (json) => serveJoin(json, client.instance, respond, recovery),
    onMembersChanged: (change) => autopilot.admissions.onMembersChanged(change),
    onRemoved: (stop) => loop.onRemoved(stop),
    handOver: (intent, withinMs) => loop.handOver(intent, withinMs),
    ...(file && { untilResumed: () => loop.untilResumed(file) }),
    ...(replica && { statusError: () => singleVoterError(replica, member.state.membership) }),
    // Clients have a standby's endpoint, and etcd's Go client does not move a rejected watch.
    servesAsLearner: () => replica === undefined || config.standby === true || loop.hasResumed,
  };
}
