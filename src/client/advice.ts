/** Extends etcd's error texts where they do not say how to recover. */
import { isRpcError } from "../api/rpc-errors.ts";

const NO_SPACE =
  ". The cluster has reached its space quota or memory limit, and may have a NOSPACE alarm. To recover, delete the keys that you do not " +
  "need, call compact(revision, { physical: true }) with the current revision, and disarm the alarm (holdfastctl alarm disarm). " +
  "Members with autopilot (--autopilot, or autopilot: true) compact and disarm automatically.";

/** The message keeps etcd's text as its beginning. Idempotent. */
export function addAdvice(error: unknown): void {
  if (!isRpcError(error, "no-space") || error.message.endsWith(NO_SPACE)) return;
  const { message, stack } = error;
  error.message = message + NO_SPACE;
  if (stack !== undefined) error.stack = stack.replace(message, error.message);
}
