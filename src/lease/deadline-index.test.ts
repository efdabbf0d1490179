import * as fc from "fast-check";
import { expect, it } from "vitest";
import { atOnce } from "../base/async/steps.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import { type LeaseId, NO_LEASE } from "../base/ids.ts";
import { Lessor } from "./lessor.ts";

const KEYS = [..."abcdefgh"] as KeyString[];
const key = fc.constantFrom(...KEYS);
const id = fc.bigInt({ min: 1n, max: 5n }).map((one) => one as LeaseId);
const timeMs = fc.integer({ min: 1, max: 4000 });
const step = fc.record({
  action: fc.constantFrom("attach", "attach", "attach", "detach", "deadline", "deadline", "revoke", "drop deadlines"),
  id,
  key,
  to: fc.option(key, { nil: undefined }),
  timeMs,
});

it("finds exactly the leases with an overdue key in a range, while leases and keys change", () => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), (steps) => {
      const lessor = new Lessor({ minTtlSeconds: 1 });
      for (const { action, id, key, to, timeMs } of steps) {
        if (!lessor.exists(id)) lessor.grant(id, 10, 0);
        if (action === "attach" || action === "detach") lessor.attach(key, action === "attach" ? id : NO_LEASE);
        else if (action === "deadline") lessor.storeDeadline(id, timeMs);
        else if (action === "revoke") lessor.revoke(id);
        else lessor.dropStoredDeadlines();
        const inRange = KEYS.filter((one) => (to === undefined ? one === key : one >= key && one < to));
        const overdue = inRange.map((one) => lessor.leaseOf(one)).filter((lease) => (lessor.deadlineMs(lease) ?? Infinity) <= timeMs);
        expect(new Set(atOnce(lessor.overdueIn([{ from: key, to }], timeMs, 10)))).toEqual(new Set(overdue));
        if (overdue.length > 0) expect(lessor.mayHaveOverdue(timeMs)).toBe(true);
        expect(lessor.storedDeadlineCount).toBe(lessor.ids().filter((lease) => lessor.storedDeadlineMs(lease) !== undefined).length);
      }
    }),
  );
});
