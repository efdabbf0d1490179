/**
 * Builds services from the API's method tables, for generic wrappers that forward, reject or
 * observe calls.
 */
import { type MethodDescriptor, SERVICE_METHODS } from "../../api/index.ts";
import type { CallContext, Services } from "./services.contract.ts";

/** The services that clients call. */
export type ApiServices = Omit<Services, "health">;
export type ServiceName = keyof ApiServices;

/** The signature of every method. A watch takes only a context, as its first argument. */
type Call = (request: object, context: CallContext) => unknown;

// Services and tables have the same names, so an RPC without an implementation does not compile.
type Tables = typeof SERVICE_METHODS;
SERVICE_METHODS satisfies { readonly [S in ServiceName]: { readonly [M in keyof Services[S]]: object } };
SERVICE_METHODS satisfies {
  readonly [S in keyof Tables]: {
    readonly [M in keyof Tables[S]]: S extends ServiceName ? (M extends keyof Services[S] ? object : never) : never;
  };
};

/** `make` gives the function of each method. */
export function servicesFrom(make: (method: MethodDescriptor<object, object>, service: ServiceName, name: string) => unknown): ApiServices {
  const services = Object.entries(SERVICE_METHODS).map(([service, methods]) => {
    const functions = Object.entries(methods as Readonly<Record<string, MethodDescriptor<object, object>>>).map(([name, method]) => [
      name,
      make(method, service as ServiceName, name),
    ]);
    return [service, Object.fromEntries(functions)];
  });
  return Object.fromEntries(services) as ApiServices;
}

/** Forwards every call to the current services. */
export function forwardingServices(now: () => Services): ApiServices {
  return servicesFrom((_method, service, name) => {
    let from: Services | undefined;
    let call: Call | undefined;
    return (request: object, context: CallContext): unknown => {
      const services = now();
      if (call === undefined || services !== from) {
        // Cached, because the lookup by name costs more than the rest of the forwarding.
        const of = services[service];
        call = (of as unknown as Readonly<Record<string, Call>>)[name]?.bind(of) as Call;
        from = services;
      }
      return call(request, context);
    };
  });
}
