/** Starts and stops the member of `joinCluster`, in the process that hosts it. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pause, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { EtcdConfig } from "../../config/config.ts";
import { withOptionNames } from "../../config/option-names.ts";
import { systemMachine } from "../discovery/machine.ts";
import type { EtcdServer } from "../handle/etcd-server.ts";
import type { InternalStartOptions } from "../instance/start-options.ts";
import type { Hosting, HostingStart } from "../transports/hosting.ts";
import type { ClusterToJoin } from "./cluster-to-join.ts";
import { type JoinSettings, memberConfig } from "./join-settings.ts";
import { findOwnAddress, type OwnAddress, type Peers } from "./own-address.ts";

const RESOLVE_MS = 500;
/** Kubernetes kills a pod 30 s after it has asked it to stop. */
const HAND_OVER_MS = 20_000;

export interface ReplicaHostingOptions {
  readonly settings: JoinSettings;
  readonly lockTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly startInCluster: (config: EtcdConfig, options: InternalStartOptions, cluster: ClusterToJoin) => Promise<EtcdServer>;
}

export class ReplicaHosting implements Hosting {
  readonly #options: ReplicaHostingOptions;

  constructor(options: ReplicaHostingOptions) {
    this.#options = options;
  }

  async start(start: HostingStart): Promise<EtcdServer> {
    const { settings, lockTimeoutMs, startInCluster } = this.#options;
    const { signal, knownCluster } = start;
    const onWarning: HostingStart["onWarning"] = (code, text) => start.onWarning(code, withOptionNames(text));
    const onWaiting: HostingStart["onWaiting"] = (reason) => start.onWaiting(reason && withOptionNames(reason));
    const own = settings.peers && (await this.#ownAddress(settings.peers, start));
    return startInCluster(
      memberConfig(settings.config, own),
      { signal, lockTimeoutMs, onWarning, onWaiting, servesWorkers: true },
      { ...settings.cluster, knownCluster },
    );
  }

  async isLeaving(clusterId: string): Promise<boolean> {
    const { isLeavingCluster } = await import("../../add-ons/recovery/tools/succession.ts");
    // The host reports a directory that cannot be read.
    return isLeavingCluster(this.#options.settings.dataDirectory, clusterId).catch(() => false);
  }

  async handOver(member: EtcdServer, why: "leave" | "close" | "move"): Promise<boolean> {
    const leaves = this.#options.settings.peers !== undefined && (why === "leave" || (why === "close" && (await this.#endsForGood())));
    return (await member.handOver?.(leaves ? "leave" : "close", HAND_OVER_MS)) === true;
  }

  #endsForGood(): Promise<boolean> {
    const { settings, logger } = this.#options;
    return settings.endsForGood().catch((error: unknown) => {
      logger.warn({ error: String(error) }, "cannot determine whether this replica will return; it stays a member");
      return false;
    });
  }

  async #ownAddress(peers: Peers, { signal, onWaiting, onWarning }: HostingStart): Promise<OwnAddress> {
    const { settings, clock } = this.#options;
    const machine = systemMachine();
    const hasData = existsSync(join(settings.dataDirectory, "member"));
    for (;;) {
      const own = await unlessAborted(findOwnAddress(peers, machine, hasData), signal);
      if (typeof own === "object") {
        onWaiting(undefined);
        if (hasData) warnOfSinglePeer(peers, own, onWarning);
        return own;
      }
      onWaiting(own);
      await pause(clock, RESOLVE_MS, signal);
    }
  }
}

/** A replica without data is rejected for this. One with data belongs to its cluster already. */
function warnOfSinglePeer(peers: Peers, own: OwnAddress, onWarning: HostingStart["onWarning"]): void {
  if (peers.kind !== "list" || peers.urls.length > 1 || peers.first.text === own.url.text) return;
  const text = `peers has only ${peers.first.text}, which may create a second cluster if it loses its disk; add the other replicas to peers`;
  onWarning("HOLDFAST_SINGLE_PEER", text);
}
