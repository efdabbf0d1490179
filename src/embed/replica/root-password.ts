/**
 * Enables authentication from a configured password, where no operator runs `auth enable`.
 *
 * Invariant: a member with a root password accepts its first client only after it has applied the
 * entry that enables authentication. All members do this concurrently, and any may crash between
 * two steps, so every step can be repeated.
 */
import * as api from "../../api/index.ts";
import { pause } from "../../base/async/waiting.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Server, Services } from "../../server/index.ts";

interface Member {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborted when the member closes. */
  readonly signal: AbortSignal;
  readonly services: Services;
  /** The current server instance. */
  server(): Server;
}

const ROOT = "root";
const RETRY_MS = 1000;
/** The limit of bcrypt. */
const PASSWORD_BYTES_MAX = 72;

export function rootPasswordProblem(password: string): string | undefined {
  // An empty one usually comes from a variable that was not filled in.
  if (password === "") return "is empty; set it or remove it";
  return utf8Bytes(password).length > PASSWORD_BYTES_MAX ? `must have at most ${PASSWORD_BYTES_MAX} bytes` : undefined;
}

/** Returns the start option of the same name. It retries until it succeeds or the member closes. */
export function enableAuthentication(password: string): (context: Member) => Promise<void> {
  return async (context) => {
    const { clock, logger, signal } = context;
    const isDone = (): boolean => signal.aborted || context.server().state.auth.enabled;
    while (!isDone()) {
      await enable(context, password).catch(async (error: unknown) => {
        if (isDone()) return;
        logger.warn({ error: String(error) }, "failed to enable authentication; clients wait until a retry succeeds");
        await pause(clock, RETRY_MS, signal).catch(() => undefined);
      });
    }
    await updatePassword(context, password).catch((error: unknown) => {
      if (signal.aborted) return;
      logger.warn({ error: String(error) }, "root's password may differ from the configured one; set it with holdfastctl user passwd root");
    });
  };
}

async function enable({ services: { auth }, signal }: Member, password: string): Promise<void> {
  await auth.userAdd(api.AuthUserAddRequest.create({ name: ROOT, password }), { signal }).catch((error: unknown) => {
    if (!EtcdError.is(error) || error.reason !== "user-already-exists") throw error;
  });
  await auth.userGrantRole({ user: ROOT, role: ROOT }, { signal });
  await auth.authEnable({}, { signal });
}

/** A change invalidates root's tokens, so a password that works is left alone. */
async function updatePassword({ services: { auth }, signal, logger }: Member, password: string): Promise<void> {
  try {
    await auth.authenticate({ name: ROOT, password }, { signal });
  } catch (error) {
    if (!EtcdError.is(error) || error.reason !== "auth-failed") throw error;
    // The name counts only where certificates identify users, as with a cluster secret.
    await auth.userChangePassword(api.AuthUserChangePasswordRequest.create({ name: ROOT, password }), { signal, commonName: ROOT });
    logger.info({}, "changed root's password to the configured one");
  }
}
