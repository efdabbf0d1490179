/**
 * `startInCluster` runs a member that joins automatically, without an operator running `member
 * add`. With data, it restarts from that data. Without data, it creates the cluster, or joins as a
 * learner and is promoted when it has caught up. On a permanent shutdown it leaves the cluster.
 * `holdfast join` and `joinCluster` both run on it.
 */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SERVER_VERSION } from "../api/versions.ts";
import type { Clock } from "../base/clock.ts";
import type { Disk } from "../base/disk.ts";
import { type Logger, silentLogger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { systemClock } from "../base/system/clock.ts";
import { systemDisk } from "../base/system/disk.ts";
import { systemRandom } from "../base/system/random.ts";
import type { Credentials } from "../client/index.ts";
import { ConfigError, type EtcdConfig, type ResolvedConfig, resolveConfig } from "../config/config.ts";
import { openTls } from "../config/open-tls.ts";
import { createHttpPeerTransport } from "../peer/index.ts";
import { BootstrapError, holdsMember } from "../server/index.ts";
import type { TlsIdentity } from "../tls/index.ts";
import type { InternalStartOptions } from "./etcd-server.ts";
import { type ClusterChoice, findOrCreateCluster, newCluster } from "./joining/find-cluster.ts";
import type { FounderSource } from "./joining/founders.ts";
import { JoinedServer } from "./joining/joined-server.ts";
import { clientTlsOf, OtherMembers } from "./joining/other-members.ts";
import { type EtcdServer, startEtcd } from "./start-etcd.ts";
import { warn } from "./warning.ts";

export { isScaledAway, SERVICE_ACCOUNT } from "./joining/stateful-set.ts";

/** The membership may change between the addition and the start, which then fails. */
const JOIN_ATTEMPTS = 5;
/**
 * A file in the data directory with the token of the new cluster. It exists from the decision to
 * found until the cluster serves, so that a founder that crashes in between resumes the founding.
 */
const FOUNDING = "founding";
/** The subdirectory that keeps a removed member's data. The next removal replaces it. */
const REMOVED = "removed";

export interface ClusterToJoin {
  /**
   * The peer URLs of the founding members, identical on all members. The first one creates the
   * cluster. Members that join later need not be listed. An empty list means a single-node cluster.
   */
  readonly founders: FounderSource;
  /** Evidence that the cluster exists. With it, a member without data never creates one. */
  readonly knownCluster?: string | undefined;
  /** Announces this member's URLs to the others, and updates the membership if they changed. */
  readonly followsAddresses?: boolean | undefined;
  /** Receives the reason for waiting whenever it changes. */
  readonly onWaiting?: ((reason: string) => void) | undefined;
  /** Root's credentials, if authentication is enabled. */
  readonly credentials?: Credentials | undefined;
  /** Called at shutdown. Returns true if the member will not be started again. */
  readonly endsForGood: () => Promise<boolean>;
  /** How long leaving may take, before the member ends without having left. Default 8000. */
  readonly leaveWithinMs?: number | undefined;
}

interface Start {
  readonly resolved: ResolvedConfig;
  readonly cluster: ClusterToJoin;
  readonly others: OtherMembers;
  readonly tls: TlsIdentity | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** @throws what {@link startEtcd} throws, and the signal's reason */
export async function startInCluster(config: EtcdConfig, options: InternalStartOptions, cluster: ClusterToJoin): Promise<JoinedServer> {
  const resolved = resolveConfig(config);
  const { dataDirectory, walDirectory, inMemory, initialAdvertisePeerUrls } = resolved.server;
  if (inMemory || walDirectory !== `${dataDirectory}/member/wal`)
    throw new ConfigError([
      { setting: "wal-dir", message: "a member that joins automatically must keep all of its data in its data directory" },
    ]);
  const { logger = silentLogger, clock = systemClock(), random = systemRandom(), disk = systemDisk() } = config;
  const signal = options.signal ?? new AbortController().signal;
  const { peer: tls } = await openTls(resolved, logger);
  const others = new OtherMembers({ clock, peerTls: tls, clientTls: clientTlsOf(config), credentials: cluster.credentials });

  const server = await startMember(config, options, { resolved, cluster, others, tls, clock, random, disk, logger, signal });
  // `ready` reports its own failure, and a file that remains is harmless once the member has data.
  server.ready.then(() => rmSync(join(dataDirectory, FOUNDING), { force: true })).catch(() => undefined);
  return new JoinedServer({
    ...{ server, cluster, others, clock, logger },
    peerUrls: initialAdvertisePeerUrls,
    isStandby: resolved.server.standby === true,
    inThread: config.thread === true,
    onWarning: options.onWarning ?? warn,
    setAside: () => setAside(dataDirectory),
  });
}

async function startMember(config: EtcdConfig, options: InternalStartOptions, start: Start): Promise<EtcdServer> {
  const { resolved, disk, logger } = start;
  const founding = join(resolved.server.dataDirectory, FOUNDING);
  for (let attempt = 1; ; attempt += 1) {
    if (await holdsMember(resolved.server, start)) {
      const restart = existsSync(founding) ? interruptedFounding(founding) : { initialClusterState: "existing" as const };
      return startEtcd({ ...config, ...restart }, options);
    }
    const choice = await choose(start);
    await disk.makeDirectory(resolved.server.dataDirectory);
    if (choice.initialClusterToken === undefined) rmSync(founding, { force: true });
    else writeFileSync(founding, choice.initialClusterToken, { flush: true });
    try {
      return await startEtcd({ ...config, ...choice }, options);
    } catch (error) {
      const isRejected = (error as Error | undefined)?.name === "BootstrapError";
      if (!isRejected || choice.initialClusterState === "new" || attempt === JOIN_ATTEMPTS) throw error;
      logger.warn({ error: String(error) }, "failed to start as a new member; joining again");
    }
  }
}

async function choose({ resolved, cluster, others, tls, clock, random, logger, signal }: Start): Promise<ClusterChoice> {
  const { server: config } = resolved;
  const { founders, onWaiting } = cluster;
  const removed = join(config.dataDirectory, REMOVED);
  const knownCluster = existsSync(removed)
    ? `${removed} shows that this member belonged to one; if the cluster is gone for good, delete that directory and restart`
    : cluster.knownCluster;
  if ("length" in founders && founders.length === 0) {
    if (knownCluster === undefined) return newCluster(config, random);
    throw new BootstrapError(`${config.dataDirectory} has no data, and no new cluster is created because ${knownCluster}`);
  }
  const transport = createHttpPeerTransport({
    listenUrls: resolved.listen.peer.map(({ url }) => url),
    advertisedPeerUrls: config.initialAdvertisePeerUrls,
    ...{ serverVersion: SERVER_VERSION, clock, random, logger, tls },
  });
  return findOrCreateCluster({ config, founders, knownCluster, onWaiting, others, transport, clock, random, logger }, signal);
}

/** Earlier releases left the file empty and used the configured token. */
function interruptedFounding(path: string): Pick<EtcdConfig, "initialClusterState" | "initialClusterToken"> {
  const token = readFileSync(path, "utf8");
  return { initialClusterState: "new", ...(token === "" ? {} : { initialClusterToken: token }) };
}

/**
 * Moves the data aside, so that the next start joins as a new member. The cluster has all of this
 * data.
 */
function setAside(dataDirectory: string): void {
  const aside = join(dataDirectory, REMOVED);
  rmSync(join(dataDirectory, FOUNDING), { force: true });
  rmSync(aside, { recursive: true, force: true });
  renameSync(join(dataDirectory, "member"), aside);
}
