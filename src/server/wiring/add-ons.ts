/** How add-ons are passed to a member. Each is optional, and is created for one server instance. */
import type { PeerTransport } from "../../net/peer/index.ts";
import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import type {
  Applicant,
  ClusterManager,
  ContinuousBackup,
  Diagnostics,
  FoundingGate,
  Takeover,
  TxnAdmission,
} from "../member/add-ons.contract.ts";
import type { WaitReporter } from "../member/wait-reporter.ts";
import type { SpaceView } from "../space/space-guard.ts";
import type { Built } from "./member.ts";

export interface AddOns {
  readonly createJoining?: ((site: StartingMember) => Joining) | undefined;
  readonly createBackup?:
    | ((member: Built<"startup" | "shutdown" | "consensus" | "publisher" | "background">, endStreams: () => void) => ContinuousBackup)
    | undefined;
  /** Default: a new cluster starts empty. */
  readonly foundingGate?: FoundingGate | undefined;
  readonly createAdmission?: ((space: SpaceView) => TxnAdmission) | undefined;
  readonly createDiagnostics?: ((member: ServingMember) => Diagnostics) | undefined;
  /** Default: etcd's files are not recognized. */
  readonly takeover?: Takeover | undefined;
}

/** A member whose directory is not locked yet. */
export interface StartingMember {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly transport: PeerTransport;
  readonly waiting: WaitReporter;
}

/** A member with all the components of the core. */
export type ServingMember = Built<
  "startup" | "shutdown" | "consensus" | "publisher" | "peers" | "quarantine" | "background" | "backup" | "requests"
>;

/** One object for both phases, because a process keeps its identity from its first join request on. */
export interface Joining {
  /** `deps` write to the locked directory. */
  applicant(deps: ServerDependencies): Promise<Applicant>;
  manage(member: ServingMember): ClusterManager;
}
