/**
 * Tracks which job's handler the running code belongs to. A producer that repeats the ID of a
 * running job wants no second run, but that job's own handler does. Browsers cannot distinguish
 * them, because they have no `AsyncLocalStorage`.
 */
import { equalBytes } from "../../base/bytes/bytes.ts";
import { builtin } from "../../base/system/builtin.ts";
import type { RecordClient } from "../concurrency/records.ts";

interface HandledJob {
  readonly client: RecordClient;
  /** The key of its payload. */
  readonly key: string;
  /** Timers and connections inherit the context, and can outlive the attempt. */
  isHeld(): boolean;
}

interface Context {
  run(job: HandledJob, body: () => unknown): unknown;
  getStore(): HandledJob | undefined;
}

let context: Context | undefined;

export function runAsHandler(job: HandledJob, handler: () => unknown): unknown {
  if (context === undefined) {
    const hooks = builtin<{ readonly AsyncLocalStorage: new () => Context }>("node:async_hooks");
    if (hooks === undefined) return handler();
    context = new hooks.AsyncLocalStorage();
  }
  return context.run(job, handler);
}

/** The handler may use another `WorkQueue` object or client for the same queue. */
export function isInHandlerOf(client: RecordClient, key: string): boolean {
  const job = context?.getStore();
  return job?.isHeld() === true && job.client.store === client.store && equalBytes(job.client.encodeKey(job.key), client.encodeKey(key));
}
