/**
 * The in-process transport, which calls a member's services directly without sockets or encoding.
 */
import * as api from "../../api/index.ts";
import { InvalidUseError } from "../errors.ts";
import type { CallContext, Channel, Transport, WatchSession } from "./transport.ts";

type Unary = (request: never, context: CallContext) => Promise<object>;
type Streaming = (request: never, context: CallContext) => AsyncIterable<object>;

/** The member services that a client needs. The server's `services` object satisfies this type. */
export interface LocalServices {
  readonly kv: object;
  readonly lease: object;
  readonly cluster: object;
  readonly maintenance: object;
  readonly auth: object;
  readonly lock: object;
  readonly election: object;
  readonly diagnostics?: object;
  readonly watch: { watch(context: CallContext): WatchSession };
}

/** An in-process member. Its name serves as the endpoint. `services` may throw while it is down. */
export interface LocalMember {
  readonly name: string;
  services(): LocalServices;
  /** Rethrows the error of a failed call, after adding what the member knows about it. */
  readonly explain?: ((error: unknown) => never) | undefined;
}

/** Creates the in-process transport. Endpoints are the members' names. */
export function inProcess(members: readonly LocalMember[]): Transport {
  return {
    local: true,
    store() {
      try {
        return members[0]?.services();
      } catch {
        return members; // It is down.
      }
    },
    connect(endpoint) {
      const member = members.find(({ name }) => name === endpoint);
      if (member === undefined) throw new InvalidUseError(`there is no member ${endpoint} in this process`);
      return new LocalChannel(member);
    },
  };
}

class LocalChannel implements Channel {
  readonly endpoint: string;
  readonly fullDuplex = true;
  readonly #member: LocalMember;
  #services: LocalServices | undefined;
  #methods: ReadonlyMap<object, Unary | Streaming> = new Map();

  constructor(member: LocalMember) {
    this.endpoint = member.name;
    this.#member = member;
  }

  unary<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): Promise<Response> {
    try {
      const response = (this.#method(method) as unknown as (request: Request, context: CallContext) => Promise<Response>)(request, context);
      return this.#member.explain === undefined ? response : response.catch(this.#member.explain);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  stream<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): AsyncIterable<Response> {
    return (this.#method(method) as unknown as (request: Request, context: CallContext) => AsyncIterable<Response>)(request, context);
  }

  watch(context: CallContext): WatchSession {
    return this.#current().watch.watch(context);
  }

  keepAlive(request: api.LeaseKeepAliveRequest, context: CallContext): Promise<api.LeaseKeepAliveResponse> {
    return this.unary(api.LeaseService.leaseKeepAlive, request, context);
  }

  close(): void {
    this.#services = undefined;
    this.#methods = new Map();
  }

  #method(method: object): Unary | Streaming {
    this.#current();
    const found = this.#methods.get(method);
    if (found === undefined) throw api.unknownRpcMethod((method as api.MethodDescriptor<object, object>).name, "holdfast");
    return found;
  }

  /** Returns the current services, which change when the member restarts. */
  #current(): LocalServices {
    const services = this.#member.services();
    if (services === this.#services) return services;
    this.#services = services;
    const methods = new Map<object, Unary | Streaming>();
    for (const [group, descriptors] of Object.entries(api.SERVICE_METHODS)) {
      const service = services[group as keyof typeof api.SERVICE_METHODS] as Readonly<Record<string, Unary | Streaming>> | undefined;
      for (const [name, descriptor] of Object.entries(descriptors)) {
        const implementation = service?.[name];
        if (implementation !== undefined) methods.set(descriptor, implementation);
      }
    }
    this.#methods = methods;
    return services;
  }
}
