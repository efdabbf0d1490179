import { expect, test } from "vitest";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { ChangeEvent } from "../rows/change-event.ts";
import { newestRecent } from "./newest-recent.ts";

test("a revision with very many changes is left to the index, which is walked in slices", () => {
  const newest = (length: number) => {
    const events = Array.from({ length }, (_, n) => new ChangeEvent(String(n) as KeyString, 2, undefined, undefined));
    return newestRecent({ events: () => events }, ["" as KeyString, undefined], { after: 1, upTo: 2 }, 10, 10);
  };
  expect(newest(100)?.groups[0]?.count).toBe(100);
  expect(newest(10_000)).toBeUndefined();
});
