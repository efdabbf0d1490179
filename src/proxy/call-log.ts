/**
 * `--experimental-enable-grpc-logging`: logs each request and response, without values and secrets.
 */
import * as api from "../api/index.ts";
import type { Logger } from "../base/logger.ts";
import { type CallContext, type Services, servicesFrom } from "../server/index.ts";

type Method = api.MethodDescriptor<object, object>;
type Unary = (request: object, context: CallContext) => Promise<object>;
type Streaming = (request: object, context: CallContext) => AsyncIterable<object>;

const HIDDEN: ReadonlySet<string> = new Set(["value", "password", "hashedPassword", "token", "blob"]);

export function withCallLog(services: Services, logger: Logger): Services {
  const logged = servicesFrom((method, service, name) => {
    const call = (services[service] as unknown as Readonly<Record<string, Unary & Streaming>>)[name] as Unary & Streaming;
    return api.methodKind(method) === "server-stream" ? loggedStream(call, method, logger) : loggedUnary(call, method, logger);
  });
  return { ...services, ...logged, watch: loggedWatch(services.watch, logger) };
}

function loggedUnary(call: Unary, method: Method, logger: Logger): Unary {
  return async (request, context) => {
    logRequest(method, request, logger);
    try {
      const response = await call(request, context);
      logResponse(method, response, logger);
      return response;
    } catch (error) {
      logFailure(method, error, logger);
      throw error;
    }
  };
}

function loggedStream(call: Streaming, method: Method, logger: Logger): Streaming {
  return async function* (request, context) {
    logRequest(method, request, logger);
    try {
      for await (const response of call(request, context)) {
        logResponse(method, response, logger);
        yield response;
      }
    } catch (error) {
      logFailure(method, error, logger);
      throw error;
    }
  };
}

function loggedWatch(watch: Services["watch"], logger: Logger): Services["watch"] {
  const method = api.WatchService.watch as unknown as Method;
  return {
    watch(context) {
      const session = watch.watch(context);
      return {
        send(request) {
          logRequest(method, request, logger);
          session.send(request);
        },
        async next(bytesMax) {
          const responses = await session.next(bytesMax);
          for (const response of responses ?? []) logResponse(method, response, logger);
          return responses;
        },
        get congested() {
          return session.congested === true;
        },
        close: () => session.close(),
      };
    },
  };
}

function logRequest(method: Method, request: object, logger: Logger): void {
  const fields = { ...nameOf(method), "grpc.request.content": shown(request) };
  logger.info(fields, "received payload logged as grpc.request.content field");
}

function logResponse(method: Method, response: object, logger: Logger): void {
  const fields = { ...nameOf(method), "grpc.response.content": shown(response) };
  logger.info(fields, "returned response payload logged as grpc.response.content field");
}

function logFailure(method: Method, error: unknown, logger: Logger): void {
  logger.info({ ...nameOf(method), "grpc.response.error": (error as Error).message }, "the call failed");
}

function nameOf({ service, name }: Method): Readonly<Record<string, string>> {
  return { "grpc.service": service, "grpc.method": name };
}

/** Formats a message as JSON, with keys decoded as UTF-8. */
function shown(message: object): string {
  return JSON.stringify(message, (name, value: unknown) => {
    if (HIDDEN.has(name)) return undefined;
    if (typeof value === "bigint") return String(value);
    return ArrayBuffer.isView(value) ? Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("utf8") : value;
  });
}
