import type { ClientRequest } from "node:http";
import type { Timer } from "../../../base/clock.ts";
import type { SnapshotRequest } from "../../../raft/index.ts";
import { PeerUnavailableError } from "../errors.ts";
import { refusedBy, requestPeer } from "../http-request.ts";
import type { SnapshotSendTarget } from "../snapshot-send.ts";
import type { SnapshotSource } from "../transport.ts";
import type { TransportContext } from "../transport-context.ts";
import { etcdHeaders } from "./headers.ts";
import { EtcdType, etcdMessage } from "./raft-message.ts";
import { requireFitForEtcd } from "./snapshot-offer.ts";
import { StreamEncoder } from "./streams.ts";

/** After the last byte: the receiver syncs the file and gives the message to raft. */
const ANSWER_TIMEOUT_MS = 10 * 60_000;

/** Makes one attempt, as etcd cannot resume. Resolves when the receiver has stored the snapshot. */
export async function sendSnapshotToEtcd(
  context: TransportContext,
  { peer, urls }: SnapshotSendTarget,
  message: SnapshotRequest,
  source: SnapshotSource,
  signal: AbortSignal,
): Promise<void> {
  const { metadata } = message.snapshot;
  const oldStore = requireFitForEtcd(message, source, (index) => context.unsendable(peer, index));
  const [url] = urls();
  if (url === undefined) throw new PeerUnavailableError(peer, "it has no URL");
  const { identity, limits, advertisedPeerUrls, clock, tls, localAddress, observer } = context;
  const head = new StreamEncoder("message").encode(
    etcdMessage(EtcdType.snapshot, message, { term: message.term, snapshot: { metadata, oldStore } }),
  );
  const stalled = new AbortController();
  let timer: Timer | undefined;
  const expectWithin = (ms: number): void => {
    timer?.cancel();
    timer = clock.timer(ms, () => stalled.abort(new PeerUnavailableError(peer, `the snapshot made no progress for ${ms} ms`)));
  };
  const write = async (request: ClientRequest): Promise<void> => {
    const send = async (piece: Uint8Array): Promise<void> => {
      expectWithin(limits.snapshotSilenceMs);
      observer.sent?.(peer, piece.length, 0);
      if (!request.write(piece)) await drained(request);
    };
    await send(head);
    for await (const piece of source.read(0)) await send(piece);
    expectWithin(ANSWER_TIMEOUT_MS);
    request.end();
  };
  try {
    const response = await requestPeer({
      url,
      method: "POST",
      path: "/raft/snapshot",
      headers: { ...etcdHeaders(identity, advertisedPeerUrls), "Content-Type": "application/octet-stream" },
      write,
      clock,
      signal: AbortSignal.any([signal, stalled.signal]),
      tls,
      localAddress,
    });
    if (response.statusCode !== 204) throw await refusedBy(response);
    response.resume();
  } finally {
    timer?.cancel();
  }
}

/** Rejects if the request closes first. */
function drained(request: ClientRequest): Promise<void> {
  return new Promise((resolve, reject) => {
    const onDrain = (): void => {
      request.off("close", onClose);
      resolve();
    };
    const onClose = (): void => {
      request.off("drain", onDrain);
      reject(new Error("the connection broke"));
    };
    request.once("drain", onDrain);
    request.once("close", onClose);
  });
}
