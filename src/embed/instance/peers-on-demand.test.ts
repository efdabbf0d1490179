import { expect, it } from "vitest";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { systemClock } from "../../base/system/clock.ts";
import { MemoryNetwork, type PeerHandlers, type PeerTransport } from "../../net/peer/index.ts";
import { PeersOnDemand } from "./peers-on-demand.ts";

type Message = Parameters<PeerHandlers["onMessage"]>[0];

const [A, B] = [1n as MemberId, 2n as MemberId];
const HEARTBEAT: Message = { type: "heartbeat", from: A, to: B, term: 1, commit: 0, round: 1 };
const addressOfB = { id: B, urls: ["http://b"] };

function handlers(memberId: MemberId, onMessage: (message: Message) => void = () => undefined): PeerHandlers {
  return {
    clusterId: 1n as ClusterId,
    memberId,
    onMessage,
    onSnapshot: () => Promise.resolve(),
    snapshotBytesHeld: () => Promise.resolve(0),
    onRequest: () => Promise.resolve(new Uint8Array()),
    onUnreachable: () => undefined,
    onEnded: () => undefined,
    isRemoved: () => false,
    onRemoved: () => undefined,
    membersJson: () => "[]",
    appliedIndex: () => 0,
    versionJson: () => "{}",
  };
}

function lone(load: () => Promise<PeerTransport>): { transport: PeersOnDemand; errors: unknown[] } {
  const errors: unknown[] = [];
  return { transport: new PeersOnDemand({ load, onError: (error) => errors.push(error) }), errors };
}

it("loads no peer transport for a single node until the first peer is added", async () => {
  const network = new MemoryNetwork({ clock: systemClock() });
  const other = network.transport();
  const received = new Promise<Message>((resolve) => void other.start(handlers(B, resolve)));
  let loads = 0;
  const { transport, errors } = lone(async () => {
    loads += 1;
    return network.transport();
  });
  transport.setPeers([]);
  await transport.start(handlers(A));
  transport.send([HEARTBEAT]);
  expect([loads, transport.activeSince(B)]).toEqual([0, undefined]);

  transport.setPeers([addressOfB]);
  // Waits until it is there, as messages do not.
  await transport.request(B, "status", new Uint8Array(), { signal: new AbortController().signal });
  transport.send([HEARTBEAT]);
  expect(await received).toMatchObject({ type: "heartbeat", from: A });
  expect([loads, errors, transport.activeSince(B) === undefined]).toEqual([1, [], false]);
  await Promise.all([transport.close(), other.close()]);
});

it("loads the transport at startup if there are peers, and reports a failure to load it", async () => {
  const missing = new Error("not installed");
  const { transport, errors } = lone(() => Promise.reject(missing));
  transport.setPeers([addressOfB]);
  await expect(transport.start(handlers(A))).rejects.toBe(missing);
  await transport.close();

  const later = lone(() => Promise.reject(missing));
  await later.transport.start(handlers(A));
  later.transport.setPeers([addressOfB]);
  await expect(later.transport.request(B, "status", new Uint8Array(), { signal: new AbortController().signal })).rejects.toBe(missing);
  expect([errors, later.errors]).toEqual([[], [missing]]);
  await later.transport.close();
});

it("closes what was still being loaded", async () => {
  let loaded: (transport: PeerTransport) => void = () => undefined;
  const { transport } = lone(
    () =>
      new Promise((resolve) => {
        loaded = resolve;
      }),
  );
  await transport.start(handlers(A));
  transport.setPeers([addressOfB]);
  const calls: string[] = [];
  const closing = transport.close();
  loaded({ start: async () => void calls.push("start"), close: async () => void calls.push("close") } as unknown as PeerTransport);
  await closing;
  expect(calls).toEqual(["close"]);
  await expect(transport.request(B, "status", new Uint8Array(), { signal: new AbortController().signal })).rejects.toThrow("closed");
});
