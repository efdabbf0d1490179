/**
 * `holdfast join URL,URL,URL [--kubernetes[=DIRECTORY]] [flags]`: a server that finds its place in
 * a cluster by itself.
 */
import { parseUrls, ValueError } from "../../config/index.ts";
import { isScaledAway, SERVICE_ACCOUNT, startInCluster } from "../../embed/start-in-cluster.ts";
import { createLogger } from "../log.ts";
import { type Ending, type ProcessIo, type RunningServer, runCli } from "../run.ts";

const HELP = `Usage:

  holdfast join URL[,URL...] [--kubernetes[=DIRECTORY]] [flags of the server]

Starts a member that bootstraps or joins a cluster automatically. The URLs are the peer URLs of the
founding members, and must be the same on every member. The first one bootstraps the cluster.
A member without data joins the running cluster, replacing any member that had its URLs. A member
with data restarts from that data.

  --kubernetes
    The member is a pod of a StatefulSet, and leaves the cluster when a scale-down removes the pod.
    The service account must be allowed to get the StatefulSet.
    DIRECTORY holds its token. Default: ${SERVICE_ACCOUNT}

ETCDCTL_USER (name:password) is the user for membership changes, if authentication is enabled and
the certificate does not identify a user.
`;

interface Wanted {
  readonly founders: readonly string[];
  readonly serviceAccount: string | undefined;
  readonly flags: readonly string[];
}

/** Runs until the server has stopped; `started` receives the server. */
export async function runJoin(words: readonly string[], io: ProcessIo, started: (server: RunningServer) => void): Promise<Ending> {
  if (words.some((word) => /^--?(h|help)$/.test(word))) {
    io.stdout(HELP);
    return { status: 0 };
  }
  let wanted: Wanted;
  try {
    wanted = readWords(words);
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
  const [username = "", ...password] = (io.environment.ETCDCTL_USER ?? "").split(":");
  return runCli(wanted.flags, io, {
    async startEtcd(config, options) {
      const server = await startInCluster(config, options, {
        founders: wanted.founders,
        credentials: username === "" ? undefined : { username, password: password.join(":") },
        endsForGood: () => endsForGood(wanted.serviceAccount, config.name ?? "", io),
      });
      waiting = false;
      started(server);
      return server;
    },
  });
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
function readWords([urls = "", ...rest]: readonly string[]): Wanted {
  if (urls === "" || urls.startsWith("-"))
    throw new ValueError("join needs the peer URLs of the founders: holdfast join URL,URL,URL [flags]");
  // Parsed individually to keep their order: the first member bootstraps the cluster.
  const founders = urls.split(",").flatMap((url) => parseUrls([url]).map(({ text }) => text));
  let serviceAccount: string | undefined;
  const flags = rest.filter((word) => {
    const [, directory] = /^--?kubernetes(?:=(.*))?$/.exec(word) ?? [undefined, null];
    if (directory === null) return true;
    serviceAccount = directory === undefined || directory === "" ? SERVICE_ACCOUNT : directory;
    return false;
  });
  return { founders, serviceAccount, flags };
}
