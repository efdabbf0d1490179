import { expect, test } from "vitest";
import { firstVersion } from "./first-version.ts";

const told = (etcdserver: string): Promise<string> => Promise.resolve(JSON.stringify({ etcdserver, etcdcluster: "not_decided" }));

test("a cluster without a version gets the lowest of the members that respond, and never more than this member has", async () => {
  expect(await firstVersion([])).toBe("3.7.0");
  expect(await firstVersion([told("3.6.17"), told("3.10.2")])).toBe("3.6.0");
  expect(await firstVersion([told("3.10.2")])).toBe("3.7.0");
  expect(await firstVersion([Promise.reject(new Error("down")), told("3.5.36"), told("3.6.0")])).toBe("3.5.0");
  expect(await firstVersion([told("something else")])).toBe("3.7.0");
  expect(await firstVersion([Promise.resolve("<h1>Bad Gateway</h1>"), told("3.6.0")])).toBe("3.6.0");
});
