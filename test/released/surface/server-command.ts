/** One run of a build's server command up to the point where a member would start. */
import type { ProcessIo, RunningServer, runCli } from "../../../src/cli/run.ts";
import type { EtcdConfig } from "../../../src/index.ts";

export interface Given {
  readonly words?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Contents of the configuration file, of which there is one. */
  readonly file?: string;
}

export interface Taken {
  /** What the member would have been started with; undefined: the command ended before. */
  readonly config: Readonly<Record<string, unknown>> | undefined;
  readonly said: string;
}

export const FILE = "holdfast.yaml";

export async function runServerCommand(run: typeof runCli, { words = [], environment = {}, file }: Given): Promise<Taken> {
  let said = "";
  let config: EtcdConfig | undefined;
  const say = (text: string): void => {
    said += text;
  };
  const io: ProcessIo = {
    environment,
    clock: { monotonicMs: () => 0, wallMs: () => 0, timer: () => ({ cancel: () => undefined }) },
    pid: 1,
    versionText: "",
    stdout: say,
    stderr: say,
    logStream: () => ({ write: say }),
    readFile(path) {
      if (file === undefined || path !== FILE) throw Object.assign(new Error(`no ${path}`), { code: "ENOENT" });
      return file;
    },
    // Asked for when the member runs.
    onSignal: (handler) => queueMicrotask(() => handler("SIGTERM")),
    notifySystemd: () => Promise.resolve(),
    end: () => undefined,
  };
  const server: RunningServer = {
    ready: Promise.resolve(),
    failed: new Promise(() => undefined),
    clientUrls: [],
    peerUrls: [],
    close: () => Promise.resolve(),
  };
  const startEtcd = async (given: EtcdConfig): Promise<RunningServer> => {
    config = given;
    return server;
  };
  await run(words, io, { startEtcd });
  if (config === undefined) return { config, said };
  const { logger: _, ...rest } = config;
  return { config: rest, said };
}
