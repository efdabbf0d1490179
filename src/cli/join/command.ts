/**
 * `holdfast join URL,URL,URL [--kubernetes[=DIRECTORY]] [flags]`: a server that finds its place in
 * a cluster by itself.
 */
import { type EtcdConfig, parseUrls, removalOf, ValueError } from "../../config/index.ts";
import {
  enableAuthentication,
  isScaledAway,
  maxVotersProblem,
  replicaCount,
  rootPasswordProblem,
  SERVICE_ACCOUNT,
  startInCluster,
} from "../../embed/start-in-cluster.ts";
import { createLogger } from "../log.ts";
import { type Exit, type ProcessIo, type RunningServer, runCli } from "../run.ts";

const HELP = `Usage:

  holdfast join URL[,URL...] [--kubernetes[=DIRECTORY]] [--max-voters=N] [--ephemeral]
    [--bootstrap | --no-bootstrap] [flags of the server]

Starts a member that bootstraps or joins a cluster automatically. The URLs are the peer URLs of the
founding members, and must be the same on every member. The first one bootstraps the cluster after
\`holdfastutl init\`. A member without data requests to join the running cluster. A member with data
restarts from that data. The leader decides which members vote.

  --kubernetes
    The member is a pod of a StatefulSet, and leaves the cluster when a scale-down removes the pod.
    The service account must be allowed to get the StatefulSet.
    --force-new-cluster is rejected if the StatefulSet has several replicas.
    DIRECTORY holds its token. Default: ${SERVICE_ACCOUNT}
  --max-voters
    The most members that vote: 3, 5, 7 or 9. The others serve clients too. Default: 7
  --ephemeral
    The disks do not outlive their members. The cluster shrinks as they stop, and new members restore
    its backup after a clean stop. It needs --backup-url or --bootstrap.
  --bootstrap
    Start an empty cluster whenever no member responds, without \`holdfastutl init\`.
  --no-bootstrap
    Never take part in bootstrapping or restoring a cluster.

A port that other machines can reach needs ETCD_CLUSTER_SECRET, client certificates or --insecure.
For the client port, authentication is enough.

HOLDFAST_ROOT_PASSWORD enables authentication with this password for root, before the member serves
its first client.

ETCDCTL_USER (name:password) is the user that adds this member, if authentication is enabled, the
cluster runs without --autopilot, and the certificate does not identify a user.
`;

/** Process managers typically allow about ten seconds for a shutdown. */
const HAND_OVER_MS = 8000;
/** For a pod that is scaled away. The chart allows 60 s for its shutdown. */
const LEAVE_MS = 45_000;

interface Wanted {
  readonly bootstrap: boolean | undefined;
  readonly maxVoters: number | undefined;
  readonly ephemeral: boolean;
  readonly founders: readonly string[];
  readonly serviceAccount: string | undefined;
  readonly flags: readonly string[];
}

/** Runs until the server has stopped; `started` receives the server. */
export async function runJoin(words: readonly string[], io: ProcessIo, started: (server: RunningServer) => void): Promise<Exit> {
  if (words.some((word) => /^--?(h|help)$/.test(word))) {
    io.stdout(HELP);
    return { status: 0 };
  }
  const { HOLDFAST_ROOT_PASSWORD: rootPassword, ETCDCTL_USER: user } = io.environment;
  let wanted: Wanted;
  try {
    wanted = readWords(words, io.environment);
    const problem = rootPassword === undefined ? undefined : rootPasswordProblem(rootPassword);
    if (problem !== undefined) throw new ValueError(`HOLDFAST_ROOT_PASSWORD ${problem}`);
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    io.stderr(`${error.message}\n`);
    return { status: 2 };
  }
  // The server has no signal handlers yet, and a container's PID 1 ignores unhandled signals.
  let waiting = true;
  io.onSignal((signal) => {
    if (waiting) io.end({ signal });
  });
  const [username = "", ...password] = (user ?? (rootPassword === undefined ? "" : `root:${rootPassword}`)).split(":");
  const enable = rootPassword === undefined ? undefined : enableAuthentication(rootPassword);
  return runCli(wanted.flags, io, {
    joins: true,
    async startEtcd(config, options) {
      const { founders, bootstrap, maxVoters, ephemeral, serviceAccount } = wanted;
      if (config.forceNewCluster === true) await requireSinglePod(wanted, config, io);
      const credentials = username === "" ? undefined : { username, password: password.join(":") };
      const cluster = { founders, bootstrap, maxVoters, ephemeral, credentials, isStandalone: true };
      const member = await startInCluster(config, { ...options, enableAuthentication: enable }, cluster);
      const close = async (): Promise<void> => {
        if (await endsForGood(serviceAccount, member.name, io)) await member.handOver?.("leave", LEAVE_MS);
        else await member.handOver?.("close", HAND_OVER_MS);
        await member.close();
      };
      const { ready, failed, clientUrls, peerUrls } = member;
      const server = { ready, failed, clientUrls, peerUrls, close };
      waiting = false;
      started(server);
      return server;
    },
  });
}

/** The pods of a StatefulSet share their flags, so each would be forced into a cluster of its own. */
async function requireSinglePod({ serviceAccount, founders }: Wanted, { name = "", dataDir }: EtcdConfig, io: ProcessIo): Promise<void> {
  if (serviceAccount === undefined) return;
  const pods = await replicaCount({ serviceAccount, podName: name, environment: io.environment }).catch(() => founders.length);
  if (pods <= 1) return;
  const advice = `remove the flag, and run "etcdutl recover --data-dir ${dataDir ?? `${name}.etcd`}" in one pod`;
  throw new ValueError(`--force-new-cluster would make each of the ${pods} pods a cluster of its own; ${advice}`);
}

async function endsForGood(serviceAccount: string | undefined, podName: string, io: ProcessIo): Promise<boolean> {
  if (serviceAccount === undefined) return false;
  try {
    return await isScaledAway({ serviceAccount, podName, environment: io.environment });
  } catch (error) {
    const log = createLogger({
      ...{ level: "info", format: "json", streams: [{ write: (text) => io.stderr(text) }] },
      ...{ wallMs: () => io.clock.wallMs(), callerOf: io.callerOf },
    });
    log.warn({ error: String(error) }, "cannot determine whether this pod will return; it stays a member");
    return false;
  }
}

/** @throws ValueError */
function readWords([urls = "", ...rest]: readonly string[], environment: ProcessIo["environment"]): Wanted {
  if (urls === "" || urls.startsWith("-"))
    throw new ValueError("join needs the peer URLs of the founders: holdfast join URL,URL,URL [flags]");
  // Parsed individually to keep their order: the first member bootstraps the cluster.
  const founders = urls.split(",").flatMap((url) => parseUrls([url]).map(({ text }) => text));
  let serviceAccount: string | undefined;
  let maxVoters: number | undefined;
  if (environment.HOLDFAST_SHRINK_ON_CLOSE) throw new ValueError(removalOf("HOLDFAST_SHRINK_ON_CLOSE") as string);
  let bootstrap: boolean | undefined;
  let ephemeral = false;
  const flags: string[] = [];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [, name, value] = /^--?([a-z-]+)(?:=(.*))?$/.exec(word) ?? [];
    if (name === "kubernetes") serviceAccount = value || SERVICE_ACCOUNT;
    else if (name === "no-bootstrap") bootstrap = value === "false" ? undefined : false;
    else if (name === "bootstrap") bootstrap = readSwitch(`--${name}`, value ?? "true");
    else if (name === "ephemeral") ephemeral = readSwitch(`--${name}`, value ?? "true");
    else if (name === "max-voters") {
      const text = value ?? rest.shift() ?? "";
      maxVoters = Number(text);
      const problem = maxVotersProblem(maxVoters || text);
      if (problem !== undefined) throw new ValueError(`--max-voters ${problem}`);
    } else flags.push(word);
  }
  return { founders, serviceAccount, maxVoters, bootstrap, ephemeral, flags };
}

/** @throws ValueError */
function readSwitch(name: string, value: string): boolean {
  if (value !== "true" && value !== "false") throw new ValueError(`${name} must be true or false, not ${JSON.stringify(value)}`);
  return value === "true";
}
