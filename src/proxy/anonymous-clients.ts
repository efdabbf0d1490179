/**
 * Keeps clients from acting as the user that the proxy's certificate names. A member uses the
 * certificate only for a call without a token, so such a call gets a token that is never valid.
 * Members ignore it while authentication is disabled (etcd since mid-2023). Unlike a check of the
 * auth status, this leaves no gap when authentication is enabled later.
 */
import * as api from "../api/index.ts";
import { isRpcError } from "../api/rpc-errors.ts";
import { type CallContext, type Services, servicesFrom } from "../server/index.ts";

/** Has the form of neither a simple token nor a JWT. */
export const ANONYMOUS_TOKEN = "anonymous";

type Call = (request: object, context: CallContext) => Promise<object> & AsyncIterable<object>;

export function withAnonymousClients(services: Services): Services {
  const wrapped = servicesFrom((method, service, name) => {
    const call = (services[service] as unknown as Readonly<Record<string, Call>>)[name] as Call;
    // Clients call these before they have a token, and a member would reject an invalid one.
    if (name === "authenticate" || name === "authStatus") return call;
    const isStream = api.methodKind(method) === "server-stream";
    return (request: object, context: CallContext) => {
      if (context.token) return call(request, context);
      const result = call(request, anonymous(context));
      return isStream ? streamed(result) : result.catch(rethrow);
    };
  });
  return { ...services, ...wrapped, watch: { watch: (context) => services.watch.watch(context.token ? context : anonymous(context)) } };
}

function anonymous({ signal, requireLeader }: CallContext): CallContext {
  return { signal, requireLeader, token: ANONYMOUS_TOKEN };
}

async function* streamed(responses: AsyncIterable<object>): AsyncGenerator<object> {
  try {
    yield* responses;
  } catch (error) {
    rethrow(error);
  }
}

/** The client has sent no token, so it gets the error for that. */
function rethrow(error: unknown): never {
  throw isRpcError(error, "invalid-auth-token") ? api.rpcError("user-empty") : error;
}
