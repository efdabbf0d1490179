import { expect, test } from "vitest";
import { EventType, KeyValue } from "../api/index.ts";
import { Selection, Selections } from "./selection.ts";
import { SharedEvent } from "./watch-event.ts";

/** Of one event, in so many responses. */
function selectionAt(modRevision: number, responses: number): Selection {
  const selection = new Selection([new SharedEvent(EventType.PUT, KeyValue.create({ modRevision }), undefined)]);
  for (let n = 0; n < responses; n += 1) selection.use();
  return selection;
}

const revisionsOf = ({ events }: Selection): number[] => events.map(({ kv }) => kv.modRevision);

test("an event list that one response owns is extended in place", () => {
  const [first, next] = [selectionAt(1, 1), selectionAt(2, 0)];
  const bytes = first.bytes + next.bytes;
  expect(first.with(next, new Selections([]))).toBe(first);
  expect([revisionsOf(first), first.bytes]).toEqual([[1, 2], bytes]);
});

test("a shared event list is not modified, and responses that grow alike share the new list", () => {
  const [first, next] = [selectionAt(1, 3), selectionAt(2, 0)];
  const delivery = new Selections([]);
  const both = first.with(next, delivery);
  expect(first.with(next, delivery)).toBe(both);
  expect([revisionsOf(first), revisionsOf(both)]).toEqual([[1], [1, 2]]);
});

test("a list that was appended to one response is not extended in place for another", () => {
  const next = selectionAt(2, 0);
  selectionAt(1, 1).with(next, new Selections([]));
  next.use();
  expect(revisionsOf(next.with(selectionAt(3, 0), new Selections([])))).toEqual([2, 3]);
  expect(revisionsOf(next)).toEqual([2]);
});
