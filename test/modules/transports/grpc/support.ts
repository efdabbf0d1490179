/** gRPC servers over stub services, and transports without any services. */
import { createServer, type Socket } from "node:net";
import type { Clock } from "../../../../src/base/clock.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { systemClock } from "../../../../src/base/system/clock.ts";
import { ServerMetrics } from "../../../../src/observability/metrics/metrics.ts";
import { createGrpcServer, type GrpcServer, type GrpcServerOptions } from "../../../../src/transports/grpc/grpc-server.ts";
import {
  type CallHandler,
  DEFAULT_TRANSPORT_LIMITS,
  type GrpcCall,
  type GrpcTransport,
  type PeerIdentity,
  ReceiveBudget,
  type RequestHead,
  type TransportLimits,
  type TransportOptions,
} from "../../../../src/transports/grpc/transport.ts";
import { listening } from "../../../support/free-ports.ts";
import { type StubOverrides, type StubServices, StubWatch, stubServices } from "../../../support/stub-services.ts";

export type MakeTransport = (options: TransportOptions) => GrpcTransport;

export interface TestGrpc extends AsyncDisposable {
  readonly port: number;
  readonly grpc: GrpcServer;
  readonly services: StubServices;
  readonly metrics: ServerMetrics;
  /** Watch sessions in the order in which they were opened. */
  readonly watches: StubWatch[];
  readonly bugs: unknown[];
  /** Server sides of the connections. */
  readonly sockets: Socket[];
}

/** A gRPC server over stub services. */
export async function testGrpc(options: Partial<GrpcServerOptions> & { overrides?: StubOverrides } = {}): Promise<TestGrpc> {
  const watches: StubWatch[] = [];
  const watch = {
    watch: (context: ConstructorParameters<typeof StubWatch>[0]): StubWatch => {
      const session = new StubWatch(context);
      watches.push(session);
      return session;
    },
  };
  const services = stubServices({ watch, ...options.overrides });
  const metrics = new ServerMetrics({ extensive: true });
  const bugs: unknown[] = [];
  const grpc = createGrpcServer({
    services,
    metrics,
    clock: systemClock({ unref: true }),
    logger: silentLogger,
    maxRequestBytes: 1_572_864,
    onBug: (error) => bugs.push(error),
    ...options,
  });
  const sockets: Socket[] = [];
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.push(socket);
    grpc.handle(socket);
  });
  const port = await listening(server);
  return {
    port,
    grpc,
    services,
    metrics,
    watches,
    bugs,
    sockets,
    [Symbol.asyncDispose]: async () => {
      server.close();
      await grpc.close({ graceMs: 0 });
    },
  };
}

/** A call without a skin: keeps what comes, and lets the test say what goes. */
export class RawCall implements CallHandler {
  readonly call: GrpcCall;
  readonly head: RequestHead;
  readonly pieces: Uint8Array[] = [];
  incomplete = false;
  respondsImmediately = true;
  hasEnded = false;
  isGone = false;
  drains = 0;
  closings = 0;
  readonly #onEnded: (call: RawCall) => void;
  #whenDrained: (() => void) | undefined;

  constructor(call: GrpcCall, head: RequestHead, onEnded: (call: RawCall) => void) {
    this.call = call;
    // The head is only good during the call that announces it.
    this.head = {
      method: head.method,
      path: head.path,
      contentType: head.contentType,
      encoding: head.encoding,
      timeout: head.timeout,
      token: head.token,
      authorization: head.authorization,
      hasLeader: head.hasLeader,
      clientApiVersion: head.clientApiVersion,
      commonName: head.commonName,
      traceparent: head.traceparent,
      tracestate: head.tracestate,
      server: head.server,
    };
    this.#onEnded = onEnded;
  }

  get bytes(): Buffer {
    return Buffer.concat(this.pieces);
  }

  data(bytes: Uint8Array, from: number, to: number): void {
    this.pieces.push(bytes.slice(from, to));
  }

  ended(): void {
    this.hasEnded = true;
    this.#onEnded(this);
  }

  gone(): void {
    this.isGone = true;
    this.drained();
  }

  drained(): void {
    this.drains += 1;
    const resolve = this.#whenDrained;
    this.#whenDrained = undefined;
    resolve?.();
  }

  closing(): void {
    this.closings += 1;
  }

  /** Sends, and waits until more may be sent. */
  async send(bytes: Uint8Array): Promise<void> {
    if (this.call.send(bytes, false)) return;
    await new Promise<void>((resolve) => {
      this.#whenDrained = resolve;
    });
  }
}

export interface TestTransport extends AsyncDisposable {
  readonly port: number;
  readonly transport: GrpcTransport;
  readonly calls: RawCall[];
  readonly budget: ReceiveBudget;
  readonly bugs: unknown[];
  readonly sockets: Socket[];
}

/** A transport alone. Without `onOpen` and `onEnded` calls just stay. */
export async function testTransport(
  make: MakeTransport,
  options: {
    limits?: Partial<TransportLimits>;
    clock?: Clock;
    budgetBytes?: number;
    peer?: PeerIdentity;
    onOpen?: (call: RawCall) => void;
    onEnded?: (call: RawCall) => void;
  } = {},
): Promise<TestTransport> {
  const calls: RawCall[] = [];
  const bugs: unknown[] = [];
  const budget = new ReceiveBudget(options.budgetBytes ?? 64 * 1024 * 1024);
  const transport = make({
    open: (call, head) => {
      const raw = new RawCall(call, head, options.onEnded ?? (() => undefined));
      calls.push(raw);
      options.onOpen?.(raw);
      return raw;
    },
    clock: options.clock ?? systemClock({ unref: true }),
    logger: silentLogger,
    limits: { ...DEFAULT_TRANSPORT_LIMITS, ...options.limits },
    budget,
    onBug: (error) => bugs.push(error),
  });
  const sockets: Socket[] = [];
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.push(socket);
    transport.handle(socket, options.peer);
  });
  const port = await listening(server);
  return {
    port,
    transport,
    calls,
    budget,
    bugs,
    sockets,
    [Symbol.asyncDispose]: async () => {
      server.close();
      await transport.close({ graceMs: 0 });
    },
  };
}

export { eventually, settle } from "../../../support/waiting.ts";
