import { isIP } from "node:net";
import { expect, it } from "vitest";
import { equalBytes } from "../bytes/bytes.ts";
import { ipBytes, ipText } from "./ip-address.ts";

const GOOD = [
  "1.2.3.4",
  "0.0.0.0",
  "::",
  "::1",
  "FD00::A:1",
  "1:2:3:4:5:6:7:8",
  "1::8",
  "::ffff:1.2.3.4",
  "64:ff9b::1.2.3.4",
  "1:0:0:2::3",
  "a::",
];
const BAD = [
  "",
  "1.2.3",
  "1.2.3.4.5",
  "256.1.1.1",
  "01.2.3.4",
  "1.2.3.4.",
  ":",
  ":::",
  "1::2::3",
  "1:2:3:4:5:6:7",
  "1:2:3:4:5:6:7:8:9",
  "12345::",
  "::g",
  "fe80::1%eth0",
  "1.2.3.4::",
  "::1.2.3.4:5",
  "localhost",
  "0x7f.0.0.1",
  "::ffff:01.2.3.4",
];

it("addresses are read as Node reads them, but for zones", () => {
  for (const text of GOOD) expect([text, isIP(text) !== 0, ipBytes(text)?.length]).toEqual([text, true, 16]);
  for (const text of BAD) expect([text, ipBytes(text)]).toEqual([text, undefined]);
});

it("all spellings of an address are equal, and print in the shortest form", () => {
  const shown = (text: string): string => ipText(ipBytes(text) as Uint8Array);
  for (const text of GOOD.filter((one) => one.includes(":") && !one.includes(".")))
    expect(shown(text)).toBe(new URL(`http://[${text}]`).hostname.slice(1, -1));
  const ways = ["FD00:0:0::A:1", "fd00::a:1", "fd00:0000:0:0:0:0:000a:0001"].map((text) => ipBytes(text) as Uint8Array);
  expect(ways.every((one) => equalBytes(one, ways[0] as Uint8Array))).toBe(true);
  expect(equalBytes(ipBytes("::ffff:1.2.3.4") as Uint8Array, ipBytes("1.2.3.4") as Uint8Array)).toBe(true);
  expect(equalBytes(ipBytes("::1") as Uint8Array, ipBytes("::2") as Uint8Array)).toBe(false);
});

it("an IPv4-compatible address is not the IPv4 address, so a certificate for one does not match the other", () => {
  expect(ipBytes("::1.2.3.4")).toEqual(ipBytes("::102:304"));
  expect(ipBytes("::1.2.3.4")).not.toEqual(ipBytes("1.2.3.4"));
});
