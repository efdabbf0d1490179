/**
 * `startInCluster` runs a member that joins automatically, without an operator running `member
 * add`. With data, it restarts from that data. Without data, it creates the cluster, or joins as a
 * learner and is promoted when it has caught up. On a permanent shutdown it leaves the cluster.
 */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SERVER_VERSION } from "../api/versions.ts";
import { pause } from "../base/async/waiting.ts";
import { silentLogger } from "../base/logger.ts";
import { systemClock } from "../base/system/clock.ts";
import { systemDisk } from "../base/system/disk.ts";
import { systemRandom } from "../base/system/random.ts";
import type { Credentials } from "../client/index.ts";
import { ConfigError, type EtcdConfig, resolveConfig } from "../config/config.ts";
import { openTls } from "../config/open-tls.ts";
import { createHttpPeerTransport } from "../peer/index.ts";
import { holdsMember } from "../server/index.ts";
import { findOrCreateCluster } from "./joining/find-cluster.ts";
import { clientTlsOf, OtherMembers } from "./joining/other-members.ts";
import { type EtcdServer, type StartOptions, startEtcd } from "./start-etcd.ts";

/**
 * The time limit for leaving. Process managers typically allow about ten seconds for a shutdown.
 */
const LEAVE_MS = 8000;
const PROMOTE_PAUSE_MS = 500;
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
   * cluster. Members that join later are not listed.
   */
  readonly founders: readonly string[];
  /** Root's credentials, if authentication is enabled. */
  readonly credentials?: Credentials | undefined;
  /** Called at shutdown. Returns true if the member will not be started again. */
  readonly endsForGood: () => Promise<boolean>;
  /** How long leaving may take, before the member ends without having left. Default 8000. */
  readonly leaveWithinMs?: number | undefined;
}

type JoinedServer = Pick<EtcdServer, "ready" | "failed" | "clientUrls" | "peerUrls" | "close">;

/** @throws what {@link startEtcd} throws, and the signal's reason */
export async function startInCluster(config: EtcdConfig, options: StartOptions, cluster: ClusterToJoin): Promise<JoinedServer> {
  const resolved = resolveConfig(config);
  const { dataDirectory, walDirectory, inMemory } = resolved.server;
  if (inMemory || walDirectory !== `${dataDirectory}/member/wal`)
    throw new ConfigError([
      { setting: "wal-dir", message: "a member that joins automatically must keep all of its data in its data directory" },
    ]);
  const logger = config.logger ?? silentLogger;
  const clock = config.clock ?? systemClock();
  const random = config.random ?? systemRandom();
  const disk = config.disk ?? systemDisk();
  const signal = options.signal ?? new AbortController().signal;
  const { peer: tls } = await openTls(resolved, logger);
  const others = new OtherMembers({ clock, peerTls: tls, clientTls: clientTlsOf(config), credentials: cluster.credentials });

  const founding = join(dataDirectory, FOUNDING);
  let choice: Pick<EtcdConfig, "initialCluster" | "initialClusterState" | "initialClusterToken">;
  if (await holdsMember(resolved.server, { disk, logger })) {
    choice = existsSync(founding) ? interruptedFounding(founding) : { initialClusterState: "existing" };
  } else {
    const transport = createHttpPeerTransport({
      listenUrls: resolved.listen.peer.map(({ url }) => url),
      advertisedPeerUrls: resolved.server.initialAdvertisePeerUrls,
      ...{ serverVersion: SERVER_VERSION, clock, random, logger, tls },
    });
    const { founders } = cluster;
    choice = await findOrCreateCluster({ config: resolved.server, founders, others, transport, clock, random, logger }, signal);
    await disk.makeDirectory(dataDirectory);
    if (choice.initialClusterToken === undefined) rmSync(founding, { force: true });
    else writeFileSync(founding, choice.initialClusterToken, { flush: true });
  }
  const server = await startEtcd({ ...config, ...choice }, options);

  const ending = new AbortController();
  const endpoints = (): string[] =>
    server.server.state.membership
      .list()
      .filter(({ id }) => id !== server.server.memberId)
      .flatMap(({ clientUrls }) => clientUrls);

  const becomeVoter = async (): Promise<void> => {
    await server.ready;
    rmSync(founding, { force: true });
    while (server.server.isLearner) {
      try {
        await others.call(endpoints(), (members, call) => members.promoteMember(server.server.memberId, call), ending.signal);
        logger.info({ "local-member-id": server.id }, "this member has caught up and was promoted to a voter");
      } catch (error) {
        logger.debug({ error: String(error) }, "not promoted yet");
      }
      await pause(clock, PROMOTE_PAUSE_MS, ending.signal);
    }
  };
  // The loop ends with the member. `ready` reports other failures.
  becomeVoter().catch((error: unknown) => logger.debug({ error: String(error) }, "no longer waiting for the promotion"));

  /** Returns true if this member has left the cluster. */
  const leave = async (): Promise<boolean> => {
    const rest = endpoints();
    if (rest.length === 0 || !(await cluster.endsForGood())) return false;
    const late = AbortSignal.timeout(cluster.leaveWithinMs ?? LEAVE_MS);
    for (;;) {
      try {
        await others.call(rest, (members, call) => members.removeMember(server.server.memberId, call), late);
        logger.info({ "local-member-id": server.id }, "left the cluster");
        return true;
      } catch (error) {
        if (String(error).includes("member not found")) return true;
        if (late.aborted) {
          logger.error({ "local-member-id": server.id, error: String(error) }, "could not leave the cluster; remove this member manually");
          return false;
        }
        await pause(clock, PROMOTE_PAUSE_MS, late).catch(() => undefined);
      }
    }
  };

  let removed = false;
  void server.failed.then(({ failure }) => {
    removed = failure === "removed";
  });
  let closing: Promise<void> | undefined;
  const close = async (): Promise<void> => {
    ending.abort();
    const left = removed || (await leave());
    await server.close();
    if (left || removed) setAside(dataDirectory);
  };
  return {
    ready: server.ready,
    failed: server.failed,
    clientUrls: server.clientUrls,
    peerUrls: server.peerUrls,
    close: () => {
      closing ??= close();
      return closing;
    },
  };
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
  rmSync(aside, { recursive: true, force: true });
  renameSync(join(dataDirectory, "member"), aside);
}
