import { expect, it } from "vitest";
import { utf8Bytes } from "../../../base/bytes/bytes.ts";
import type { MemberId } from "../../../base/ids.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { StoppedPeers } from "./stopped-peers.ts";

const PEER = { id: 2n as MemberId, name: "b" };

function stoppedPeers(): StoppedPeers {
  const state = { appliedIndex: 10, membership: { list: () => [PEER], get: () => PEER } };
  return new StoppedPeers({ memberId: 1n, state, consensus: { driver: { term: 5 } } } as unknown as ServingMember);
}

// This member is in term 5, and the peer's start is the entry after index 10.
it.each<[string, string[], boolean]>([
  ["after its notice", ["start", "stopped 5 11"], true],
  ["not without a notice", ["start"], false],
  ["not after another start", ["stopped 5 10", "start"], false],
  ["not after another probe", ["stopped 5 10", ""], false],
  ["not by the late notice of an earlier process", ["start", "stopped 5 10"], false],
  ["not by a notice from a later term", ["stopped 6 11"], false],
])("a peer counts as stopped %s", (_, events, expected) => {
  const peers = stoppedPeers();
  for (const event of events) {
    if (event === "start") peers.onStarted(PEER.id);
    else peers.onProbe(PEER.id, utf8Bytes(event));
  }
  expect(peers.areAll).toBe(expected);
});

it.each([
  ["", false],
  ["stopped 5 10", true],
  ["stopped 5 11", false],
])("after the probe '%s', a member at index 10 knows that it has all writes: %s", (body, expected) => {
  const peers = stoppedPeers();
  peers.onProbe(PEER.id, utf8Bytes(body));
  expect(peers.leftNoLaterWrites).toBe(expected);
});
