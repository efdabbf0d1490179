/** Locates the entry point of the worker threads. */

import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { type ResourceLimits, Worker } from "node:worker_threads";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { HERE } from "../../base/system/require.ts";
import { rejectOn } from "../../base/system/runtime.ts";

export function startThread(workerData: object, resourceLimits: ResourceLimits): Worker {
  rejectOn(["deno"], "a worker thread");
  return new Worker(entryPointOf(programOfThread()), { workerData, resourceLimits });
}

/**
 * A thread inherits `--input-type`, under which Node rejects a file as the entry point. A filtered
 * `execArgv` is no alternative, because a thread rejects V8's flags there.
 */
function entryPointOf(program: URL): URL {
  if (!/--input[-_]type/.test([process.env.NODE_OPTIONS, ...process.execArgv].join(" "))) return program;
  return new URL(`data:text/javascript,${encodeURIComponent(`import ${JSON.stringify(program.href)}`)}`);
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
