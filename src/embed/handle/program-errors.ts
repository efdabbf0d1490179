/**
 * Rewrites error messages for a program that embeds a member, for example with option names instead
 * of flags. The server command and network clients do not pass through here, and get etcd's texts.
 */

import { EtcdError } from "../../base/errors.ts";
import { sourceStack } from "../../base/system/source-stack.ts";
import type { Channel } from "../../client/index.ts";
import { ConfigError } from "../../config/config-error.ts";
import { withOptionNames } from "../../config/option-names.ts";
import { LEASE_TTL_SECONDS_MAX, quotaBytes, type ServerConfig } from "../../server/index.ts";

/** Changes the error in place, so that it keeps its class, its fields and its stack frames. */
export function reword(error: Error, message: string): void {
  if (error.stack !== undefined) error.stack = error.stack.replace(error.message, () => message);
  error.message = message;
}

/** Makes an error of the start name options instead of flags. */
export function nameOptionsIn(error: unknown): unknown {
  if (ConfigError.is(error))
    return withSourceStack(new ConfigError(error.problems.map((one) => ({ ...one, message: withOptionNames(one.message) }))));
  if (EtcdError.is(error)) reword(error, withOptionNames(error.message));
  return withSourceStack(error);
}

function withSourceStack(error: unknown): unknown {
  for (const one of Error.isError(error) ? [error, error.cause] : []) {
    // The program's own abort reason may be frozen, and an assignment would throw.
    if (Error.isError(one) && typeof one.stack === "string") Reflect.set(one, "stack", sourceStack(one.stack));
  }
  return error;
}

/** Returns a function that rethrows an error, with the limit that was hit after etcd's text. */
export function limitExplainer(config: ServerConfig): (error: unknown) => never {
  const limits = new Map([
    ["request-too-large", ` (maxRequestBytes is ${config.maxRequestBytes})`],
    ["too-many-ops", ` (maxTxnOps is ${config.maxTxnOps})`],
    ["too-many-learners", ` (maxLearners is ${config.maxLearners})`],
    ["lease-ttl-too-large", ` (the longest is ${LEASE_TTL_SECONDS_MAX} seconds)`],
    // The client continues this one with advice.
    ["no-space", `. This member's quotaBackendBytes is ${quotaBytes(config.quotaBackendBytes)}`],
  ]);
  return (error) => {
    withSourceStack(error);
    if (!EtcdError.is(error)) throw error;
    const limit = limits.get(error.reason);
    if (limit !== undefined && !error.message.includes(limit)) reword(error, error.message + limit);
    throw error;
  };
}

/** The same channel, but the errors of its unary calls pass through `explain`. */
export function explainingChannel(channel: Channel, explain: (error: unknown) => never): Channel {
  return {
    endpoint: channel.endpoint,
    fullDuplex: channel.fullDuplex,
    unary: (method, request, context) => channel.unary(method, request, context).catch(explain),
    keepAlive: (request, context) => channel.keepAlive(request, context).catch(explain),
    stream: (method, request, context) => channel.stream(method, request, context),
    watch: (context) => channel.watch(context),
    close: () => channel.close(),
  };
}
