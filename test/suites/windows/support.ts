/** Runs the built package and its commands, with only what Node for Windows has. */
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { EtcdConfig, EtcdServer } from "../../../src/index.ts";
import { Program, type ProgramOptions } from "../../support/program.ts";

export const SERVER = resolve("dist/cli/holdfast.cjs");
export const CTL = resolve("dist/cli/etcdctl.js");
export const UTL = resolve("dist/cli/etcdutl.js");

const load = (path: string): Promise<unknown> => import(pathToFileURL(resolve("dist", path)).href);
const library = (await load("index.js")) as typeof import("../../../src/index.ts");
export const { joinCluster } = library;
export const { createClient } = (await load("client/index.js")) as typeof import("../../../src/client/index.ts");
export const { grpc } = (await load("client/grpc/index.js")) as typeof import("../../../src/client/grpc/index.ts");
export const kit = (await load("testing/index.js")) as typeof import("../../../src/testing/index.ts");

/** What a check has opened. The runner closes it in reverse order. */
export const toClose: (() => unknown)[] = [];

/** A member without ports, unless `config` has some. It may not be ready yet. */
export async function startMember(config: EtcdConfig): Promise<EtcdServer> {
  const server = await library.startEtcd({ listenClientUrls: [], listenPeerUrls: [], ...config }, { readyTimeoutMs: 60_000 });
  toClose.push(() => server.close());
  return server;
}

export async function readyMember(config: EtcdConfig): Promise<EtcdServer> {
  const server = await startMember(config);
  await server.ready;
  return server;
}

/** The runner kills the process after the check. */
export function startNode(args: readonly string[], options?: ProgramOptions): Program {
  const program = new Program([process.execPath, ...args], options);
  toClose.push(() => program.kill());
  return program;
}

/** Runs a program that must succeed, and returns its output. */
export function run(args: readonly string[], options?: ProgramOptions): Promise<string> {
  return startNode(args, options).succeeds();
}

/** The flags of a single-node cluster on `port` and the next port. */
export function serverFlags(dataDir: string, port: number): string[] {
  const [client, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
  return [
    ...["--data-dir", dataDir, "--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `default=${peer}`],
  ];
}
