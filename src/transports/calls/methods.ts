/** The methods that a client can call, derived from the API's service tables. */
import {
  ElectionService,
  KvService,
  LockService,
  type MethodDescriptor,
  type MethodKind,
  methodKind,
  SERVICE_METHODS,
} from "../../api/index.ts";
import type { RpcSeries, ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { CallContext, CallServices } from "../../server/calls/services.contract.ts";

type Descriptor = MethodDescriptor<object, object>;
type Unary = (request: object, context: CallContext) => Promise<object>;
type ServerStream = (request: object, context: CallContext) => AsyncIterable<object>;

/** Unary methods that block until another client acts. */
const WAITING: ReadonlySet<string> = new Set([LockService.lock.path, ElectionService.campaign.path]);

const BORROWING: ReadonlySet<string> = new Set([KvService.put.path, KvService.txn.path]);

export class Method {
  readonly descriptor: Descriptor;
  readonly kind: MethodKind;
  /** True if the method may block on other calls. */
  readonly waits: boolean;
  /**
   * True if the service holds no view of the request once it has succeeded. A write succeeds only
   * after it is applied, and the log entry and the row are copies.
   */
  readonly borrowsRequest: boolean;
  /** Invokes a unary method, or handles one keep-alive of a stream. */
  readonly unary: Unary;
  /** Invokes a server-streaming method. */
  readonly serverStream: ServerStream;
  readonly #metrics: ServerMetrics;
  #rpc: RpcSeries | undefined;

  constructor(descriptor: Descriptor, invoke: unknown, metrics: ServerMetrics) {
    this.descriptor = descriptor;
    this.kind = methodKind(descriptor);
    this.waits = WAITING.has(descriptor.path);
    this.borrowsRequest = BORROWING.has(descriptor.path);
    this.unary = invoke as Unary;
    this.serverStream = invoke as ServerStream;
    this.#metrics = metrics;
  }

  /**
   * Created on the first call, because some services must not appear in the metrics before that.
   */
  get rpc(): RpcSeries {
    this.#rpc ??= this.#metrics.rpc(this.descriptor);
    return this.#rpc;
  }
}

/** The methods of all services. */
export function methodsOf(services: CallServices, metrics: ServerMetrics): Method[] {
  return Object.entries(SERVICE_METHODS).flatMap(([name, table]) => {
    // The compiler checks that each service implements all its methods where the services are
    // forwarded.
    return methodsIn(table, services[name as keyof typeof SERVICE_METHODS] as unknown as Record<string, unknown>, metrics);
  });
}

/** The methods of one service, whose functions have the same names as the methods. */
export function methodsIn(
  table: Readonly<Record<string, Descriptor>>,
  service: Readonly<Record<string, unknown>>,
  metrics: ServerMetrics,
): Method[] {
  return Object.entries(table).map(([name, descriptor]) => {
    const invoke = (request: object, context: CallContext): unknown => (service[name] as Unary)(request, context);
    return new Method(descriptor, invoke, metrics);
  });
}
