/**
 * A {@link ProcessCluster} of one member, of etcd or of holdfast, on a given data directory. It gets
 * new ports at each start, and the directory may be another program's.
 */
import { dirname } from "node:path";
import { changeInTheEnd, connect, fillWithEverything, type Login, ROOT_USER, raiseAlarm } from "./etcd-contents.ts";
import { freePorts } from "./free-ports.ts";
import { ProcessCluster } from "./process-cluster.ts";
import type { ServerKind, ServerProcess } from "./server-process.ts";
import { eventually } from "./waiting.ts";

export interface LoneMember extends AsyncDisposable {
  readonly url: string;
  readonly process: ServerProcess;
}

export interface LoneOptions {
  readonly kind: ServerKind;
  readonly dataDir: string;
  /** Set when authentication is on. */
  readonly login?: Login | undefined;
  readonly flags?: readonly string[];
}

/** A process that was told to start, and may refuse to. */
export async function launch({ kind, dataDir, flags = [] }: LoneOptions): Promise<LoneMember> {
  const place = { directory: dirname(dataDir), dataDirectories: { alone: dataDir }, portBase: await freePorts(2) };
  const cluster = new ProcessCluster({ kind, names: ["alone"], token: "alone", ...place });
  const process = cluster.launch(cluster.first, ["--bcrypt-cost", "4", ...flags]);
  return {
    url: cluster.first.spec.clientUrl,
    process,
    [Symbol.asyncDispose]: async () => {
      await process.stop();
    },
  };
}

/** Resolves when it answers. @throws with what it printed when it ends before */
export async function run(options: LoneOptions): Promise<LoneMember> {
  const member = await launch(options);
  await using client = connect(member.url, options.login);
  await eventually(`${member.url} serves`, async () => {
    if (member.process.ending !== undefined) return true;
    return client.count("x", { prefix: false, timeoutMs: 2000 }).then(
      () => true,
      () => false,
    );
  });
  if (member.process.ending !== undefined) throw new Error(`it ended: ${member.process.output().slice(-3000)}`);
  return member;
}

/**
 * The directory of an etcd with everything in it, whose last changes stand in the log only, because
 * it was killed before it wrote them to its database.
 */
export async function killedEtcd({ kind, dataDir, keys }: { kind: ServerKind; dataDir: string; keys: number }): Promise<void> {
  const first = await run({ kind, dataDir });
  await fillWithEverything(first.url, keys);
  await first.process.stop();
  const last = await run({ kind, dataDir, login: ROOT_USER, flags: ["--backend-batch-interval", "1h"] });
  await changeInTheEnd(last.url);
  await raiseAlarm(last.url);
  await last.process.kill();
}
