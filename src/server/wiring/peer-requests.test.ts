import { expect, test } from "vitest";
import { ManualLoop } from "../../../test/support/manual-loop.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { MemberId } from "../../base/ids.ts";
import type { PeerRequestKind, PeerTransport } from "../../net/peer/index.ts";
import { REQUESTS_MAX } from "../../net/peer/transport-context.ts";
import { peerRequests } from "./peer-requests.ts";

test("forwarded lease calls wait for a paused leader, and stay below the peer's limit", async () => {
  const loop = new ManualLoop();
  const pending: ((response: Uint8Array) => void)[] = [];
  const transport = { request: () => new Promise((resolve) => pending.push(resolve)) } as unknown as PeerTransport;
  const request = peerRequests({ transport, scheduler: loop.scheduler });
  const { signal } = new AbortController();
  const kinds: PeerRequestKind[] = ["lease-renew", "lease-time-to-live"];
  const calls = kinds.flatMap((kind) =>
    Array.from({ length: 1500 }, (_, n) => request(1n as MemberId, kind, EMPTY_BYTES, { signal }, loop.flow(`${n}`))),
  );
  while (pending.length > 0) {
    expect(pending.length).toBeLessThan(REQUESTS_MAX - 32);
    for (const respond of pending.splice(0)) respond(EMPTY_BYTES);
    await loop.iterate();
  }
  expect(await Promise.all(calls)).toHaveLength(3000);
});
