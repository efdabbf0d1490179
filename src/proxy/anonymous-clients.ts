/**
 * Keeps clients from acting as the user that the proxy's certificate names. A member uses the
 * certificate only for a call without a token, so such a call gets a token that is never valid.
 * Members ignore it while authentication is disabled.
 *
 * etcd releases up to mid-2023 reject it regardless, so the call is repeated without a token.
 * Invariant: that happens only if authentication was disabled after the call had begun, when its
 * client was allowed everything.
 */
import * as api from "../api/index.ts";
import { isRpcError } from "../api/rpc-errors.ts";
import { type CallContext, type Services, servicesFrom } from "../server/index.ts";
import type { Upstream } from "./upstream.ts";

/** Has the form of neither a simple token nor a JWT. */
export const ANONYMOUS_TOKEN = "anonymous";

type Cluster = Pick<Upstream, "call">;
type Call = (request: object, context: CallContext) => Promise<object> & AsyncIterable<object>;

export function withAnonymousClients(services: Services, upstream: Cluster): Services {
  const wrapped = servicesFrom((method, service, name) => {
    const call = (services[service] as unknown as Readonly<Record<string, Call>>)[name] as Call;
    // Clients call these before they have a token, and a member would reject an invalid one.
    if (name === "authenticate" || name === "authStatus") return call;
    const isStream = api.methodKind(method) === "server-stream";
    return (request: object, context: CallContext) => {
      if (context.token) return call(request, context);
      return (isStream ? streamAnonymously : callAnonymously)(upstream, context, (as) => call(request, as));
    };
  });
  return { ...services, ...wrapped, watch: { watch: (context) => services.watch.watch(context.token ? context : anonymous(context)) } };
}

function anonymous({ signal, requireLeader }: CallContext): CallContext {
  return { signal, requireLeader, token: ANONYMOUS_TOKEN };
}

/** The token with which an anonymous client's next watch is opened. */
export function anonymousWatchToken(upstream: Cluster, { signal }: CallContext): Promise<string | undefined> {
  const range = api.RangeRequest.create({ key: new Uint8Array(1), serializable: true, countOnly: true });
  const probe = (as: CallContext): Promise<string | undefined> =>
    upstream.call(api.KvService.range, range, as, "read").then(() => as.token);
  // The watch's own permission check reports the error.
  return callAnonymously(upstream, { signal }, probe).catch(() => ANONYMOUS_TOKEN);
}

async function callAnonymously<Result>(
  upstream: Cluster,
  context: CallContext,
  call: (as: CallContext) => Promise<Result>,
): Promise<Result> {
  try {
    return await call(anonymous(context));
  } catch (error) {
    return call(await withoutToken(upstream, context, error));
  }
}

/** A token is rejected before the first response. */
async function* streamAnonymously(
  upstream: Cluster,
  context: CallContext,
  call: (as: CallContext) => AsyncIterable<object>,
): AsyncGenerator<object> {
  try {
    yield* call(anonymous(context));
  } catch (error) {
    yield* call(await withoutToken(upstream, context, error));
  }
}

/** The context for repeating a call that has failed. @throws the error for its client otherwise */
async function withoutToken(upstream: Cluster, { signal, requireLeader }: CallContext, error: unknown): Promise<CallContext> {
  if (!isRpcError(error, "invalid-auth-token")) throw error;
  // etcd 3.4 has no request for the auth status.
  const login = upstream.call(api.AuthService.authenticate, api.AuthenticateRequest.create(), { signal }, "read");
  if (isRpcError(await login.catch((failure: unknown) => failure), "auth-not-enabled")) return { signal, requireLeader };
  throw api.rpcError("user-empty");
}
