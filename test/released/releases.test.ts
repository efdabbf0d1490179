import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { OLDEST_PEER_RELEASE } from "../../src/base/system/build-info.ts";
import { NEWEST_RELEASE } from "./releases.ts";

it("the oldest release that a member runs beside is the one that the upgrade tests run", () => {
  const manual = readFileSync(new URL("../../docs/operations/upgrades.md", import.meta.url), "utf8");
  expect(manual).toContain(`| ${OLDEST_PEER_RELEASE} | \`${NEWEST_RELEASE}\` |`);
});
