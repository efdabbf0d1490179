/**
 * All components of one server instance, for the code that builds, starts and stops them. The
 * components themselves name only the parts that they use (`parts.ts`).
 */

import type { PasswordHasher, TokenProvider } from "../../auth/index.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import type { AutoCompactor } from "../background/auto-compactor.ts";
import type { ClusterVersionDecider } from "../background/cluster-version.ts";
import type { CompactionRunner } from "../background/compactor.ts";
import type { CorruptionChecker } from "../background/corruption-checker.ts";
import type { DeletedFiles } from "../background/deleted-files.ts";
import type { FormatRaiser } from "../background/format-raiser.ts";
import type { IndexSaver } from "../background/index-saver.ts";
import type { LeaseKeeper } from "../background/lease-keeper.ts";
import type { QuorumClock } from "../background/quorum-clock.ts";
import type { RevisionAges } from "../background/revision-ages.ts";
import type { Scrubber } from "../background/scrubber.ts";
import type { Quarantine } from "../healing/quarantine.ts";
import type { ClusterManager, Diagnostics, TxnAdmission } from "../member/add-ons.contract.ts";
import type { CoreParts, Parts } from "../member/parts.ts";
import { isLearner } from "../member/parts.ts";
import type { Peers } from "../member/peers.ts";
import type { ServiceCore } from "../services/core.ts";
import type { ServerServices } from "../services/index.ts";
import type { Reads } from "../services/reads.ts";
import type { Writes } from "../services/writes.ts";
import type { SpaceGuard } from "../space/space-guard.ts";

export interface Background {
  readonly leases: LeaseKeeper;
  readonly quorumClock: QuorumClock;
  readonly formatRaiser: FormatRaiser;
  readonly index: IndexSaver;
  readonly scrubber: Scrubber;
  readonly deletedFiles: DeletedFiles;
  readonly compaction: CompactionRunner;
  readonly ages: RevisionAges;
  readonly autoCompactor: AutoCompactor;
  readonly space: SpaceGuard;
  readonly corruption: CorruptionChecker;
}

export interface Requests {
  readonly reads: Reads;
  readonly writes: Writes;
  readonly passwords: PasswordHasher;
  readonly tokens: TokenProvider<AnySignal>;
  readonly core: ServiceCore;
  readonly services: ServerServices;
}

export interface Member extends Parts<keyof CoreParts> {
  readonly peers: Peers;
  readonly quarantine: Quarantine;
  readonly clusterVersion: ClusterVersionDecider;
  readonly background: Background;
  readonly requests: Requests;
  // Add-ons, like `backup`.
  readonly jobAdmission: TxnAdmission | undefined;
  readonly diagnostics: Diagnostics | undefined;
  readonly manager: ClusterManager | undefined;
}

/** A member under construction, which has at least these components. */
export type Built<Name extends keyof Member = never> = Parts & Pick<Member, Name>;

/** For callbacks, which run later. It throws while the member is being built. */
export type Assembled = () => Member;

/** As in etcd, a learner serves few requests, unless it is a standby, a replica or demoted. */
export function rejectsAsLearner(member: Member): boolean {
  if (!isLearner(member)) return false;
  return !(member.manager?.servesAsLearner?.() ?? member.state.membership.isDemoted(member.memberId));
}
