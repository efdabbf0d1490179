import { describe, expect, test } from "vitest";
import { timeoutMsOf } from "./gateway-headers.ts";

describe("timeouts", () => {
  test.each([
    [undefined, undefined],
    ["", undefined],
    ["0S", undefined],
    ["1H", 3_600_000],
    ["2M", 120_000],
    ["3S", 3000],
    ["4m", 4],
    ["5u", 0.005],
    ["6n", 0.000006],
    ["+7S", 7000],
    ["-7S", -7000],
    // 99999999 hours are more nanoseconds than 64 bits hold.
    ["99999999H", -8_934_885_074_191.033],
  ])("%s", (header, ms) => {
    expect(timeoutMsOf(header === undefined ? {} : { "grpc-timeout": header })).toBe(ms);
  });

  test.each(["1", "S", " 1S", "1.5S", "1e3S", "1s", "9223372036854775808n", "--1S"])("%s is malformed", (header) => {
    expect(() => timeoutMsOf({ "grpc-timeout": header })).toThrow(`invalid grpc-timeout: ${header}`);
  });
});
