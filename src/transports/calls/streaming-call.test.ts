import { describe, expect, test } from "vitest";
import { type StubOverrides, type StubServices, stubServices } from "../../../test/support/stub-services.ts";
import { eventually } from "../../../test/support/waiting.ts";
import { ElectionService, LeaseService, rpcError, WatchService } from "../../api/index.ts";
import { addAbortListener, removeAbortListener, signalOf } from "../../base/async/abort-listeners.ts";
import { type EtcdError, GrpcCode } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemClock } from "../../base/system/clock.ts";
import { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { RpcSeries } from "../../observability/metrics/rpc.ts";
import type { CallContext } from "../../server/calls/services.contract.ts";
import { CallParts } from "./call-parts.ts";
import { methodsOf } from "./methods.ts";
import { type StreamCarrier, type StreamingCall, streamingCall } from "./streaming-call.ts";

const CALLER = { token: undefined, authorization: "Bearer abc", hasLeader: "true", clientApiVersion: undefined, commonName: undefined };

/** Notes what the call tells its client. */
class Carrier implements StreamCarrier {
  readonly told: string[] = [];
  answers = 0;
  readsOn = 0;

  async send(responses: readonly object[]): Promise<boolean> {
    this.answers += responses.length;
    return true;
  }
  readOn(): void {
    this.readsOn++;
  }
  finish(reason: EtcdError | undefined): void {
    this.told.push(reason?.reason ?? "end");
  }
  expire(reason: EtcdError): void {
    this.told.push(`expired: ${reason.reason}`);
  }
  abort(): void {
    throw new Error("no test here holds bytes of the pool");
  }

  release(): void {
    this.told.push("release");
  }
}

interface Stage {
  readonly call: StreamingCall;
  readonly carrier: Carrier;
  readonly rpc: RpcSeries;
  readonly services: StubServices;
}

function stage(wanted: object, overrides: StubOverrides = {}): Stage {
  const services = stubServices(overrides);
  const metrics = new ServerMetrics();
  const clock = systemClock({ unref: true });
  const parts = new CallParts({ services, metrics, clock, logger: silentLogger, tracer: undefined, onBug: () => undefined });
  const method = methodsOf(services, metrics).find(({ descriptor }) => descriptor === wanted);
  if (method === undefined) throw new Error("there is no such method");
  const carrier = new Carrier();
  return { call: streamingCall(parts, method, CALLER, undefined, carrier), carrier, rpc: method.rpc, services };
}

const never = (): Promise<never> => new Promise(() => undefined);
const RENEWAL = { id: 1n };

describe("a call that has begun has one end, and is counted once", () => {
  const ends: readonly (readonly [string, (call: StreamingCall) => void, string[], number])[] = [
    ["an error", (call) => call.fail(rpcError("no-leader")), ["release", "no-leader"], GrpcCode.Unavailable],
    ["its deadline", (call) => call.startDeadline(0), ["release", "expired: deadline-exceeded"], GrpcCode.DeadlineExceeded],
    ["its client, who is told nothing", (call) => call.gone(), ["release"], GrpcCode.Canceled],
    ["the end of the member", (call) => call.closing(), ["release", "server-stopped"], GrpcCode.Unavailable],
  ];
  test.each(ends)("%s", (_name, end, told, code) => {
    for (const method of [WatchService.watch, LeaseService.leaseKeepAlive, ElectionService.observe]) {
      const { call, carrier, rpc } = stage(method);
      const { signal } = call;
      call.start();
      expect([call.over, signal.aborted]).toEqual([false, false]);
      end(call);
      for (const [, again] of ends) again(call);
      expect(carrier.told).toEqual(told);
      expect([rpc.started, rpc.handled[code], rpc.handled.reduce((sum, count) => sum + count)]).toEqual([1, 1, 1]);
      expect([call.over, signal.aborted]).toEqual([true, true]);
    }
  });

  test("a call whose deadline has already passed never reaches the service", () => {
    const { call, carrier, rpc } = stage(WatchService.watch, { watch: { watch: () => expect.unreachable() } });
    call.startDeadline(0);
    call.start();
    expect([carrier.told, rpc.started]).toEqual([["release", "expired: deadline-exceeded"], 0]);
    expect(call.signal.reason).toMatchObject({ reason: "deadline-exceeded" });
  });
});

test("the service sees who calls", () => {
  let seen: CallContext | undefined;
  const watch = (context: CallContext): never => {
    seen = context;
    throw rpcError("no-leader");
  };
  const { call, carrier } = stage(WatchService.watch, { watch: { watch } });
  call.start();
  expect(seen).toMatchObject({ token: "abc", requireLeader: true, commonName: undefined });
  expect(carrier.told).toEqual(["release", "no-leader"]);
});

describe("keep-alives", () => {
  test("the stream ends once the client has half-closed and all responses are sent", async () => {
    const { call, carrier, rpc } = stage(LeaseService.leaseKeepAlive);
    call.start();
    for (let i = 0; i < 5; i++) call.request(RENEWAL);
    call.inputEnded();
    expect(carrier.told).toEqual([]);
    await eventually(() => call.over);
    expect([carrier.answers, carrier.told, rpc.handled[GrpcCode.OK]]).toEqual([5, ["release", "end"], 1]);
  });

  test("pause the client while 64 and the spare slots are pending, and then resume it", async () => {
    let answer: (() => void) | undefined;
    const leaseKeepAlive = (): Promise<never> => new Promise((resolve) => (answer = () => resolve({} as never)));
    const { call, carrier } = stage(LeaseService.leaseKeepAlive, { lease: { leaseKeepAlive } });
    call.start();
    call.request(RENEWAL);
    const first = answer;
    for (let i = 1; i < 63 + 512; i++) call.request(RENEWAL);
    expect(call.full).toBe(false);
    call.request(RENEWAL);
    expect(call.full).toBe(true);
    first?.();
    await eventually(() => carrier.readsOn === 1);
    expect(call.full).toBe(false);
    call.gone();
  });
});

test("a watch continues when the client has ended its side, until its session ends", async () => {
  const { call, carrier } = stage(WatchService.watch, {
    watch: { watch: () => ({ send: () => undefined, close: () => undefined, next: never, congested: true }) },
  });
  call.start();
  call.inputEnded();
  expect([call.over, call.full]).toEqual([false, true]);
  call.gone();
  const ended = stage(WatchService.watch, {
    watch: { watch: () => ({ send: () => undefined, close: () => undefined, next: async () => undefined }) },
  });
  ended.call.start();
  await eventually(() => ended.call.over);
  expect([carrier.told, ended.carrier.told]).toEqual([["release"], ["release", "end"]]);
});

test("the end of a call notifies its abort listeners, with or without an AbortSignal", async () => {
  let context: CallContext = {};
  const leaseKeepAlive = (_request: object, given: CallContext): Promise<never> => {
    context = given;
    return never();
  };
  const { call } = stage(LeaseService.leaseKeepAlive, { lease: { leaseKeepAlive } });
  call.start();
  call.request(RENEWAL);
  const heard: string[] = [];
  const first = (): void => void heard.push("first");
  const left = (): void => void heard.push("left");
  const { signal } = context;
  const lightSignal = signalOf(context);
  for (const fn of [first, left, () => heard.push("third")]) addAbortListener(lightSignal, fn);
  addAbortListener(signal, () => heard.push("signal"));
  removeAbortListener(lightSignal, left);
  expect([lightSignal?.aborted, signal?.aborted]).toEqual([false, false]);
  call.gone();
  expect(heard.sort()).toEqual(["first", "signal", "third"]);
  expect(lightSignal).toMatchObject({ aborted: true, reason: { reason: "canceled" } });
  expect(signal).toMatchObject({ aborted: true, reason: { reason: "canceled" } });
});
