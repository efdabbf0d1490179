/** What the product calls in place of the operating system. build.ts lists where each is used. */

import { type BrotliOptions, brotliCompressSync, brotliDecompressSync } from "node:zlib";
import type { Bucket } from "../../../../src/add-ons/continuous-backup/bucket/bucket.ts";
import { addAbortListener, removeAbortListener } from "../../../../src/base/async/abort-listeners.ts";
import type { Clock } from "../../../../src/base/clock.ts";
import type { Disk } from "../../../../src/base/disk.ts";
import type { Random } from "../../../../src/base/random.ts";
import type { Machine } from "../../../../src/embed/discovery/machine.ts";
import type { EmbedContext } from "../../../../src/embed/instance/context.ts";
import type { ServerDependencies } from "../../../../src/server/config/config.ts";
import { EscapeError } from "../../sim/sandbox.ts";
import { currentContainer } from "./current.ts";

export { inThreadCodec as threadedCodec } from "../../../../src/storage/backend/segments/codec.ts";
export { createServer, request } from "./http.ts";
export { buildMetricsApp, ClientPort } from "./metrics-port.ts";

export const systemClock = (): Clock => currentContainer().clock;
export const systemRandom = (): Random => currentContainer().random;
export const diskOf = (): Disk => currentContainer().host.volume.disk;
export const hostname = (): string => currentContainer().host.name;
export const existsSync = (path: string): boolean => currentContainer().host.volume.disk.filesBelow(path).length > 0;
export const descriptorLimit = (): number => 65_536;
export const collectNearLimit = (): void => undefined;
export const warnOfOpenDirectories = async (): Promise<void> => undefined;
/** Only /proc/self/ns/pid is read. */
export const readlinkSync = (): string => `pid:[${currentContainer().index}]`;
/** It only distinguishes the workers and threads of one container, which has one of each. */
export const randomUUID = (): string => "00000000-0000-4000-8000-000000000000";

/** The real one fills a global table, which would keep every killed container in memory. */
export const enlist = (): (() => void) => () => undefined;

/** For `AbortSignal.any`. Node keeps its results in a global table too, while they have listeners. */
export function anySignal(signals: readonly AbortSignal[]): AbortSignal {
  const combined = new AbortController();
  const onAbort = (): void => {
    for (const signal of signals) removeAbortListener(signal, onAbort);
    combined.abort(signals.find(({ aborted }) => aborted)?.reason);
  };
  for (const signal of signals) addAbortListener(signal, onAbort);
  if (signals.some(({ aborted }) => aborted)) onAbort();
  return combined.signal;
}

export async function openBucket(): Promise<Bucket> {
  const life = currentContainer();
  const bucket = life.host.bucket ?? life.world.bucket;
  if (bucket === undefined) throw new EscapeError("a bucket");
  return bucket.view({ life });
}

/** Replicas call a client port only to join etcd or an earlier release. */
export function grpc(): never {
  throw new EscapeError("gRPC");
}

type Done = (error: null, bytes: Uint8Array) => void;

export const brotliCompress = (bytes: Uint8Array, options: BrotliOptions, done: Done): void =>
  done(null, brotliCompressSync(bytes, options));
export const brotliDecompress = (bytes: Uint8Array, options: BrotliOptions, done: Done): void =>
  done(null, brotliDecompressSync(bytes, options));

export function serverDependencies({ logger, tokens }: EmbedContext): ServerDependencies {
  return { ...currentContainer().dependencies(), logger, tokens };
}

export function systemMachine(): Machine {
  const container = currentContainer();
  const { host, world } = container;
  return {
    hostname: host.name,
    resolve: (name) => container.sleep(world.network.latencyMs()).then(() => world.dns.resolve(name, host)),
    isLocal: (address) => address === host.address,
    routeTo: async () => host.address,
  };
}

/** The application uses the embedded client, so no client port is opened. */
export class ClientListeners {
  readonly isBound = false;
  readonly workerAccess = { port: 0, key: "" };
  readonly bind = async (): Promise<readonly string[]> => [`http://${currentContainer().host.address}:2379`];
  readonly bindWorkerPort = async (): Promise<void> => undefined;
  readonly accept = (): void => undefined;
  readonly close = async (): Promise<void> => undefined;
  readonly closeTracer = (): void => undefined;
}

/** A container has one process, which therefore hosts the member. */
export class HostDirectory {
  readonly tryToHost = async (): Promise<boolean> => true;
  readonly publish = (): void => undefined;
  readonly setRequest = (): void => undefined;
  readonly release = async (): Promise<void> => undefined;
}
