import { expect, test } from "vitest";
import { adviceForOutage } from "../../../src/observability/doctor/outages.ts";
import { NEW_MEMBER } from "../../../src/server/directory/heal-marker.ts";
import { HealingError } from "../../../src/server/healing/healer.ts";

test("a new member reports no data loss, and gets the same advice as a damaged one", () => {
  const [joined, damaged] = [NEW_MEMBER, "wrong checksum"].map((reason) => new HealingError(reason).message);
  expect(joined).not.toContain("lost");
  expect(damaged).toContain("lost");
  for (const message of [joined, damaged]) expect(adviceForOutage(message)).toContain("Keep it running");
});
