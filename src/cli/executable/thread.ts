/**
 * Takes the place of `embed/link/thread-program.ts` in the executable, whose only threads of that
 * kind serve clients.
 */
import { type ResourceLimits, Worker } from "node:worker_threads";
import { asset, textOf } from "./assets.ts";

export function startThread(workerData: object, resourceLimits: ResourceLimits): Worker {
  return new Worker(`${textOf(asset("programs/clients.js"))}(require).serveClients();`, { eval: true, workerData, resourceLimits });
}
