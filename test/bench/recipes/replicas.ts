/**
 * Starts and controls replica processes. Unlike the members of `ProcessCluster`, each embeds its
 * member and runs the measured code.
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { EtcdConfig } from "../../../src/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import type { Commands } from "./replica-child.ts";

export class Replica {
  readonly process: ChildProcess;
  /** The last command, or the start of the process. Commands run one at a time. */
  #last: Promise<unknown>;

  constructor(dist: string) {
    this.process = fork(new URL("./replica-child.ts", import.meta.url), [dist]);
    this.#last = this.#result();
  }

  call<Name extends keyof Commands>(
    command: Name,
    ...[argument]: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    this.#last = this.#last.then(() => {
      this.process.send({ command, argument });
      return this.#result();
    });
    return this.#last as Promise<Awaited<ReturnType<Commands[Name]>>>;
  }

  async kill(): Promise<void> {
    if (this.process.kill("SIGKILL")) await once(this.process, "exit");
  }

  #result(): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null): void => reject(new Error(`a replica exited with status ${code}`));
      const onMessage = (message: { result?: unknown; run?: unknown }): void => {
        if (message.run !== undefined) return;
        this.process.off("message", onMessage).off("exit", onExit);
        resolve(message.result);
      };
      this.process.on("message", onMessage).on("exit", onExit);
    });
  }
}

/** Three members on disk, with default settings. */
export async function memberConfigs(directory: string): Promise<EtcdConfig[]> {
  const port = await freePorts(3);
  const urls = [0, 1, 2].map((index) => `http://127.0.0.1:${port + index}`);
  return urls.map((url, index) => ({
    name: `m${index}`,
    dataDir: join(directory, `m${index}`),
    listenClientUrls: [],
    listenPeerUrls: [url],
    initialAdvertisePeerUrls: [url],
    initialCluster: urls.map((peer, at) => `m${at}=${peer}`).join(","),
  }));
}
