/**
 * Block compression with Brotli at its fastest setting, for store format 2 and the continuous backup.
 *
 * Bulk work goes to one worker thread per process, many blocks to a message. zlib's asynchronous
 * functions would need one job per block in libuv's thread pool, where the WAL's fsync would wait
 * behind them.
 */
import type { Worker } from "node:worker_threads";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import { allocateBytes, plainBytes } from "../../../base/bytes/bytes.ts";
import { lateBuiltin } from "../../../base/system/builtin.ts";
import { hasMemoryForWorker } from "../../../base/system/memory.ts";

/** A block is given in pieces, which are compressed as if they were concatenated. */
export type Pieces = readonly Uint8Array[];

export interface BlockCodec {
  compress(blocks: readonly Pieces[]): Promise<Uint8Array[]>;
  /** `sizes` are those of the results. */
  decompress(blocks: readonly Uint8Array[], sizes: readonly number[]): Promise<Uint8Array[]>;
}

const PARAMS = { [constants.BROTLI_PARAM_QUALITY]: 0, [constants.BROTLI_PARAM_LGWIN]: 16 };
/** Node's output buffer must exceed the result, or it allocates a second one. */
const SPARE_BYTES = 64;
/** Up to this many uncompressed bytes take about 0.2 ms, and are not worth a message. */
const IN_THREAD_BYTES_MAX = 80 * 1024;
/** The worker gets a third of the CPU time of a thread that competes with it. */
const NICENESS = 5;

export function decompressNow(block: Uint8Array, size: number): Uint8Array {
  return plainBytes(brotliDecompressSync(block, { chunkSize: size + SPARE_BYTES }));
}

/** Does everything on the calling thread, which keeps a simulation deterministic. */
export const inThreadCodec: BlockCodec = {
  compress: async (blocks) =>
    blocks.map((pieces) => {
      const plain = joined(pieces);
      return brotliCompressSync(plain, { params: PARAMS, chunkSize: plain.length + SPARE_BYTES });
    }),
  decompress: async (blocks, sizes) => blocks.map((block, i) => decompressNow(block, sizes[i] as number)),
};

export const threadedCodec: BlockCodec = {
  async compress(blocks) {
    const lengths = blocks.map((pieces) => sum(pieces.map(({ length }) => length)));
    const done = sum(lengths) > IN_THREAD_BYTES_MAX ? await inWorker(blocks.flat(), lengths, undefined) : undefined;
    return done ?? inThreadCodec.compress(blocks);
  },
  async decompress(blocks, sizes) {
    const lengths = blocks.map(({ length }) => length);
    const done = sum(sizes) > IN_THREAD_BYTES_MAX ? await inWorker(blocks, lengths, sizes) : undefined;
    return done ?? inThreadCodec.decompress(blocks, sizes);
  },
};

/** Inline, because a file would have to be found from the sources, the package and bundles. */
const WORKER_TEXT = `
const { parentPort } = require("node:worker_threads");
const { brotliCompressSync, brotliDecompressSync } = require("node:zlib");
// Requests are served first when CPUs are scarce. Only Linux has a priority per thread.
if (process.platform === "linux") {
  const os = require("node:os");
  try {
    os.setPriority(Math.min(19, os.getPriority() + ${NICENESS}));
  } catch {
    // A sandbox may forbid it.
  }
}
parentPort.on("message", ({ bytes, lengths, sizes }) => {
  let at = 0;
  const results = lengths.map((length, i) => {
    const block = bytes.subarray(at, (at += length));
    return sizes === undefined
      ? brotliCompressSync(block, { params: ${JSON.stringify(PARAMS)}, chunkSize: length + ${SPARE_BYTES} })
      : brotliDecompressSync(block, { chunkSize: sizes[i] + ${SPARE_BYTES} });
  });
  const all = Buffer.allocUnsafeSlow(results.reduce((sum, { length }) => sum + length, 0));
  results.reduce((to, result) => to + result.copy(all, to), 0);
  parentPort.postMessage({ bytes: all, lengths: results.map(({ length }) => length) }, [all.buffer]);
});
`;

interface Result {
  readonly bytes: Uint8Array;
  readonly lengths: readonly number[];
}

/** "none" if a worker does not fit, cannot start or has died. The caller then does the work. */
let worker: Worker | "none" | undefined;
/** In the order of the messages. Each reader and writer of a store has at most one job here. */
const waiting: ((result: Result | undefined) => void)[] = [];

/** Undefined if there is no worker. */
async function inWorker(pieces: Pieces, lengths: number[], sizes: readonly number[] | undefined): Promise<Uint8Array[] | undefined> {
  worker ??= hasMemoryForWorker() ? startWorker() : "none";
  if (worker === "none") return undefined;
  worker.ref();
  // A copy is cheaper than a transfer. Once a thread has detached one buffer, V8 discards its
  // optimized code, and checks for detachment at every later access to any typed array.
  worker.postMessage({ bytes: joined(pieces), lengths, sizes });
  const result = await new Promise<Result | undefined>((resolve) => waiting.push(resolve));
  let at = 0;
  return result?.lengths.map((length) => {
    at += length;
    return result.bytes.subarray(at - length, at);
  });
}

function startWorker(): Worker | "none" {
  const { Worker: Thread } = lateBuiltin<typeof import("node:worker_threads")>("node:worker_threads");
  const onEnd = (): void => {
    worker = "none";
    for (const resolve of waiting.splice(0)) resolve(undefined);
  };
  try {
    const thread = new Thread(WORKER_TEXT, { eval: true, name: "compression", env: {}, argv: [], execArgv: [] });
    thread.on("error", onEnd).on("exit", onEnd);
    return thread.on("message", (result: Result) => {
      waiting.shift()?.(result);
      if (waiting.length === 0) thread.unref();
    });
  } catch {
    return "none";
  }
}

/** In memory of its own, because a message copies the whole buffer of a view. */
function joined(pieces: Pieces): Uint8Array {
  const bytes = allocateBytes(sum(pieces.map(({ length }) => length)));
  let at = 0;
  for (const piece of pieces) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}
