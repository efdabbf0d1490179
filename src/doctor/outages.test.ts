import { expect, test } from "vitest";
import { NEW_MEMBER } from "../server/joining/admitted-start.ts";
import { HealingError } from "../server/start/healer.ts";
import { adviceForOutage } from "./outages.ts";

test("a new member reports no data loss, and gets the same advice as a damaged one", () => {
  const [joined, damaged] = [NEW_MEMBER, "wrong checksum"].map((reason) => new HealingError(reason).message);
  expect(joined).not.toContain("lost");
  expect(damaged).toContain("lost");
  for (const message of [joined, damaged]) expect(adviceForOutage(message)).toContain("Keep it running");
});
