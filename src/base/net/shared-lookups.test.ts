import { expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { SharedLookups } from "./shared-lookups.ts";

function setUp() {
  const clock = new ManualClock();
  const lookups = new SharedLookups<string>(clock);
  const dns = { delayMs: 0, address: "a" as string | undefined, queries: 0 };
  const lookUp = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const { address } = dns;
      dns.queries += 1;
      clock.timer(dns.delayMs, () => (address === undefined ? reject(new Error("unknown")) : resolve(address)));
    });
  /** What an attempt of two seconds gets. */
  const attempt = async (): Promise<string> => {
    let outcome = "timeout";
    void lookups
      .get("host", lookUp)
      .catch(() => "unknown")
      .then((found) => {
        outcome = found;
      });
    await clock.advanceAsync(2000);
    return outcome;
  };
  return { clock, dns, attempt };
}

it("lets attempts that are shorter than a lookup succeed, and follows a changed address", async () => {
  const { clock, dns, attempt } = setUp();
  dns.delayMs = 5000;
  expect([await attempt(), await attempt(), await attempt(), dns.queries]).toEqual(["timeout", "timeout", "a", 1]);
  dns.address = "b";
  expect([await attempt(), await attempt(), await attempt(), await attempt()]).toEqual(["a", "a", "a", "b"]);
  await clock.advanceAsync(70_000);
  expect(await attempt()).toBe("timeout");
});

it("uses an earlier result only when the name server is slow", async () => {
  const { dns, attempt } = setUp();
  expect(await attempt()).toBe("a");
  dns.address = "b";
  expect(await attempt()).toBe("b");
  dns.address = undefined;
  expect(await attempt()).toBe("unknown");
  dns.address = "c";
  expect(await attempt()).toBe("c");
  dns.delayMs = 5000;
  expect(await attempt()).toBe("c");
});
