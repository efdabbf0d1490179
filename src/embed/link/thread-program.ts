/** Locates the entry point of the worker threads. */

import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { Worker } from "node:worker_threads";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { HERE } from "../../base/system/require.ts";
import { rejectOn } from "../../base/system/runtime.ts";

export function startThread(workerData: object, heapMiB?: number): Worker {
  rejectOn(["deno"], "a worker thread");
  return new Worker(programOfThread(), { workerData, resourceLimits: heapMiB === undefined ? {} : { maxOldGenerationSizeMb: heapMiB } });
}

/** Found by the package's name: a bundler may have put this code anywhere. */
function programOfThread(): URL {
  try {
    const root = dirname(createRequire(HERE).resolve("holdfast/package.json"));
    return pathToFileURL(join(root, "dist/embed/thread/worker.js"));
  } catch (cause) {
    const message = "a worker thread needs the holdfast package installed next to the program; mark it as external in your bundler";
    throw new EtcdError("package-not-found", GrpcCode.FailedPrecondition, message, { cause });
  }
}
