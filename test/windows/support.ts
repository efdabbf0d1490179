/** Runs the built package and its commands, with only what Node for Windows has. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { EtcdConfig, EtcdServer } from "../../src/index.ts";
import { eventually } from "../support/waiting.ts";

export const SERVER = resolve("dist/cli/holdfast.cjs");
export const CTL = resolve("dist/cli/etcdctl.js");
export const UTL = resolve("dist/cli/etcdutl.js");

const load = (path: string): Promise<unknown> => import(pathToFileURL(resolve("dist", path)).href);
export const { joinCluster, startEtcd } = (await load("index.js")) as typeof import("../../src/index.ts");
export const { createClient } = (await load("client/index.js")) as typeof import("../../src/client/index.ts");
export const { grpc } = (await load("client/grpc/index.js")) as typeof import("../../src/client/grpc/index.ts");
export const kit = (await load("testing/index.js")) as typeof import("../../src/testing/index.ts");

/** What a check has opened. The runner closes it in reverse order. */
export const toClose: (() => unknown)[] = [];

/** A member without ports, unless `config` has some. It may not be ready yet. */
export async function startMember(config: EtcdConfig): Promise<EtcdServer> {
  const server = await startEtcd({ listenClientUrls: [], listenPeerUrls: [], ...config }, { readyTimeoutMs: 60_000 });
  toClose.push(() => server.close());
  return server;
}

export async function readyMember(config: EtcdConfig): Promise<EtcdServer> {
  const server = await startMember(config);
  await server.ready;
  return server;
}

/** A Node process. Its stdout and stderr are collected together. */
export class Program {
  output = "";
  readonly exited: Promise<number | null>;
  readonly #child: ChildProcess;

  constructor(args: readonly string[], options: { cwd?: string; env?: NodeJS.ProcessEnv } = {}) {
    this.#child = spawn(process.execPath, args, { ...options, stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on("data", (text: Buffer) => {
        this.output += text.toString();
      });
    }
    this.exited = once(this.#child, "close").then(([status]) => status as number | null);
    toClose.push(() => this.kill());
  }

  async prints(text: string): Promise<void> {
    await eventually(
      () => this.output.includes(text),
      () => `"${text}" in:\n${this.output}`,
    );
  }

  /** On Windows this is TerminateProcess, which the process cannot handle. */
  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.exited;
  }
}

/** Runs a program that must succeed, and returns its output. */
export async function run(...parts: ConstructorParameters<typeof Program>): Promise<string> {
  const program = new Program(...parts);
  assert.equal(await program.exited, 0, program.output);
  return program.output;
}

/** The flags of a single-node cluster on `port` and the next port. */
export function serverFlags(dataDir: string, port: number): string[] {
  const [client, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
  return [
    ...["--data-dir", dataDir, "--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `default=${peer}`],
  ];
}
