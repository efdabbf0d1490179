import { isError } from "../base/is-error.ts";
import { addAdvice } from "./advice.ts";

/**
 * Rethrows `error` with the caller's async stack appended, and with advice if there is some.
 *
 * Errors are created in timers and response handlers, so their stacks do not include the
 * application's code. Call this where the call's promise rejects: there the runtime can still trace
 * the awaiting functions. Only failures pay the cost.
 */
export function rethrowWithCallerStack(error: unknown): never {
  addAdvice(error);
  if (isError(error) && typeof error.stack === "string") {
    // Skip the message line and this function's frame.
    const callers = (new Error().stack ?? "").split("\n").slice(2);
    const { stack } = error;
    const missing = callers.filter((line) => !stack.includes(line));
    if (missing.length > 0) error.stack = [stack, ...missing].join("\n");
  }
  throw error;
}
