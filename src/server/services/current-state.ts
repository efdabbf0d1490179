/**
 * Checks that are made before a request is proposed, and not again when it is applied, must see
 * everything that any member has acknowledged. The local state alone may lag behind that.
 */
import { isRpcError } from "../../api/rpc-errors.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";

export type CurrentStateCore = Pick<ServiceCore, "access" | "deadline" | "linearizable">;

/** Waits as a linearizable read does, but also across leader changes, as a proposal does. */
export async function awaitCurrentState(core: CurrentStateCore, context: CallContext): Promise<void> {
  const deadline = core.deadline(context);
  try {
    for (;;) {
      try {
        return await core.linearizable(deadline.signal);
      } catch (error) {
        if (!isRpcError(error, "leader-changed")) throw error;
      }
    }
  } finally {
    deadline.done();
  }
}

/**
 * Requires the root role by the current users and roles. The local state is checked first, so that
 * other callers are rejected without a quorum.
 */
export async function requireCurrentRoot(core: CurrentStateCore, context: CallContext): Promise<void> {
  await core.access.requireRoot(context);
  await awaitCurrentState(core, context);
  await core.access.requireRoot(context);
}
