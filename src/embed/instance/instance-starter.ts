/** Starts the server instances of one member. All options of `Server.start` are built here. */

import { autopilotAndJoining } from "../../add-ons/autopilot/index.ts";
import { hasActiveJobs, jobAdmission } from "../../add-ons/jobs/index.ts";
import type { JoinNetwork } from "../../add-ons/joining/index.ts";
import type { PreparedRecovery } from "../../add-ons/recovery/index.ts";
import type { MemberId } from "../../base/ids.ts";
import type { ConfigProblem } from "../../config/config.ts";
import { diagnostics, type ProcessVitals } from "../../observability/diagnostics/index.ts";
import { metricsObserver } from "../../observability/metrics/index.ts";
import { holdsMember, Server, type ServerOptions, type Takeover } from "../../server/index.ts";
import { DirectoryLostError } from "../../storage/backend/index.ts";
import { discoverCluster } from "../discovery/index.ts";
import { checkBackupLocation } from "./backup-location.ts";
import type { EmbedContext } from "./context.ts";
import { serverDependencies } from "./dependencies.ts";
import { peerExposure } from "./exposure.ts";
import type { PeerTransports } from "./peer-transports.ts";
import { serviceSecrets } from "./service-secrets.ts";
import type { InternalStartOptions } from "./start-options.ts";

export interface InstanceParts {
  readonly context: EmbedContext;
  readonly options: InternalStartOptions;
  readonly peers: PeerTransports;
  readonly processVitals: ProcessVitals;
  readonly takeover: Takeover;
  /** See `ReplicaConfig.openClientPort`. */
  readonly openClientPort: () => ConfigProblem | undefined;
  readonly onWarning: (code: string, text: string) => void;
  readonly onWaiting: (reason: string | undefined) => void;
}

export class InstanceStarter {
  readonly #parts: InstanceParts;
  #memberId: MemberId | undefined;
  /** Only the first instance may found a cluster, or force a new one and remove its members. */
  #hasStarted = false;

  constructor(parts: InstanceParts) {
    this.#parts = parts;
  }

  /** Starts everything except the client-facing listeners. Releases everything if it rejects. */
  async start({ suspectsDisk }: Pick<ServerOptions, "suspectsDisk">): Promise<Server> {
    const { context, options, peers, processVitals, takeover, onWarning, onWaiting } = this.#parts;
    const { clock, logger, disk, metrics, signal } = context;
    const { server: config, discovery, insecure } = context.config;
    // Deleted files look like damage, and a full volume may be emptied or unmounted. A restart
    // without the files would found a new, empty cluster.
    if (this.#hasStarted && !(await holdsMember(config, { disk, logger }))) {
      throw new DirectoryLostError(config.dataDirectory, "the member's data was removed while it was running");
    }
    if (!this.#hasStarted) await checkBackupLocation(context);
    const { join } = options;
    const recovery = await this.#recovery();
    const hasOpenPeerPort = !insecure && peerExposure(context) !== undefined;
    const replica = join && { ...join.replica, openClientPort: this.#parts.openClientPort() };
    const transport = await peers.take();
    try {
      const instance = await Server.start({
        config: { ...config, isReplica: join !== undefined, hasOpenPeerPort, forceNewCluster: config.forceNewCluster && !this.#hasStarted },
        deps: serverDependencies(context, options.lockTimeoutMs ?? 0),
        transport,
        fetchMembers: peers.membersFetcher(transport),
        discoverCluster: discovery && (() => discoverCluster({ discovery, config, clock, logger, signal })),
        suspectsDisk,
        addOns: {
          ...autopilotAndJoining({
            network: this.#joinNetwork(),
            replica,
            createRecovery: recovery?.createRecovery,
            hasActiveJobs: replica?.isStandalone === false ? hasActiveJobs : undefined,
          }),
          ...diagnostics(processVitals),
          ...jobAdmission,
          createBackup: recovery?.createBackup,
          foundingGate: recovery?.foundingGate,
          takeover,
        },
        observer: {
          ...metricsObserver(metrics, () => this.#memberId, clock),
          // Later, so that an exception in the program's callback cannot stop the member.
          onWarning: (code, text) => queueMicrotask(() => onWarning(code, text)),
          onWaiting: (reason) => queueMicrotask(() => onWaiting(reason)),
          onSavingStore: (running) => options.onSavingStore?.(running),
        },
        onIdentity: ({ memberId }) => this.#onIdentity(memberId),
      });
      this.#hasStarted = true;
      return instance;
    } catch (error) {
      await transport.close();
      throw error;
    }
  }

  /** Loads its code only for a replica, or with a backup. */
  async #recovery(): Promise<PreparedRecovery | undefined> {
    const { context, options } = this.#parts;
    const { backup, record, memory } = context.config;
    const replica = options.join?.replica;
    if (replica === undefined && backup === undefined) return undefined;
    const restoresItself = replica !== undefined && (replica.ephemeral || replica.failover);
    const prepared =
      backup && (await (await import("../../add-ons/continuous-backup/index.ts")).prepareBackup(backup, memory.limitBytes, restoresItself));
    const secrets = replica === undefined || backup === undefined ? [] : await serviceSecrets(context.config.tls);
    const { prepareRecovery } = await import("../../add-ons/recovery/index.ts");
    return prepareRecovery({ prepared, record, secrets, replica, signal: context.signal });
  }

  /** Undefined with an injected transport, whose peer URLs are only names. Loads its code when used. */
  #joinNetwork(): JoinNetwork | undefined {
    const { context, options } = this.#parts;
    if (context.config.injected.transport !== undefined) return undefined;
    let loading: Promise<JoinNetwork> | undefined;
    const load = (): Promise<JoinNetwork> => {
      loading ??= Promise.all([import("../../add-ons/joining/network/join-network.ts"), import("../discovery/machine.ts")]).then(
        ([{ httpJoinNetwork }, { systemMachine, urlsBehind }]) => {
          const machine = systemMachine();
          return httpJoinNetwork(context, options.join?.access, (url) => urlsBehind(url, machine));
        },
      );
      return loading;
    };
    return { request: async (...args) => (await load()).request(...args), resolve: async (url) => (await load()).resolve(url) };
  }

  #onIdentity(memberId: MemberId): void {
    if (this.#memberId === memberId) return;
    const { config, logger } = this.#parts.context;
    // Log this only now, so that a start that fails earlier does not warn about tokens.
    if (this.#memberId === undefined && config.authTokens.kind === "simple")
      logger.warn({}, "simple token is not cryptographically signed");
    this.#memberId = memberId;
    this.#parts.peers.observe(memberId);
  }
}
