import { describe, expect, it } from "vitest";
import { silentLogger } from "../../base/logger.ts";
import { seededRandom } from "../../base/random.ts";
import { systemClock } from "../../base/system/clock.ts";
import { remoteContext } from "./span.ts";
import { Tracer } from "./tracer.ts";

const TRACE = "0af7651916cd43dd8448eb211c80319c";
const SPAN = "b7ad6b7169203331";

describe("traceparent", () => {
  it.each([
    [`00-${TRACE}-${SPAN}-01`, 1],
    [`00-${TRACE}-${SPAN}-03`, 3],
    [`00-${TRACE}-${SPAN}-00`, 0],
    // A later version may have more flags, and more behind them.
    [`01-${TRACE}-${SPAN}-09-more`, 1],
  ])("%s is read", (text, flags) => {
    const context = remoteContext(text, "a=b,c=d");
    expect(context).toEqual({
      traceHigh: 0x0af7651916cd43ddn,
      traceLow: 0x8448eb211c80319cn,
      spanId: 0xb7ad6b7169203331n,
      flags,
      state: "a=b,c=d",
    });
  });

  it.each([
    undefined,
    "",
    `00-${TRACE}-${SPAN}`,
    `00-${TRACE}-${SPAN}-01-more`,
    `00-${TRACE}-${SPAN}-04`,
    `ff-${TRACE}-${SPAN}-01`,
    `00-${TRACE.toUpperCase()}-${SPAN}-01`,
    `00-${"0".repeat(32)}-${SPAN}-01`,
    `00-${TRACE}-${"0".repeat(16)}-01`,
  ])("%s is invalid", (text) => {
    expect(remoteContext(text, undefined)).toBeUndefined();
  });
});

describe("sampling", () => {
  const tracer = (samplingRate: number): Tracer =>
    new Tracer({
      address: "localhost:4317",
      serviceName: "etcd",
      instanceId: "",
      samplingRate,
      clock: systemClock({ unref: true }),
      random: seededRandom(7),
      logger: silentLogger,
    });
  const sampled = (rate: number, traceparent?: string): number => {
    const all = tracer(rate);
    let count = 0;
    for (let i = 0; i < 20_000; i += 1) {
      if (all.begin("/etcdserverpb.KV/Put", { traceparent, tracestate: undefined, server: undefined }) !== undefined) count += 1;
    }
    return count;
  };

  it("samples the configured number of traces per million", () => {
    expect([sampled(0), sampled(1_000_000)]).toEqual([0, 20_000]);
    expect(sampled(1)).toBeLessThan(3);
    expect(Math.abs(sampled(100_000) - 2000)).toBeLessThan(200);
  });

  it("leaves the choice to the caller that began the trace", () => {
    expect(sampled(0, `00-${TRACE}-${SPAN}-01`)).toBe(20_000);
    expect(sampled(1_000_000, `00-${TRACE}-${SPAN}-00`)).toBe(0);
  });
});
