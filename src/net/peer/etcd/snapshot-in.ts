import type { IncomingMessage } from "node:http";
import { settlesWithin } from "../../../base/async/waiting.ts";
import { concatBytes } from "../../../base/bytes/bytes.ts";
import { hexId, type MemberId } from "../../../base/ids.ts";
import type { SnapshotRequest } from "../../../raft/index.ts";
import type { PeerHandlers } from "../transport.ts";
import type { TransportContext } from "../transport-context.ts";
import { bodyOf, HttpRefusal } from "./bodies.ts";
import { readLength } from "./byte-parser.ts";
import { decodeEtcdMessage, type EtcdMessage, EtcdType } from "./raft-message.ts";
import { infoFromEtcd } from "./snapshot-offer.ts";

/** Of the message alone, which has the members in it; the database follows it. */
const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;
const LENGTH_BYTES = 8;

/** What is coming in, by sender. */
export type SnapshotsIn = Map<MemberId, { readonly request: IncomingMessage; readonly finished: Promise<void> }>;

export interface SnapshotReceipt {
  readonly context: TransportContext;
  readonly handlers: PeerHandlers;
  readonly snapshotsIn: SnapshotsIn;
  readonly request: IncomingMessage;
  /** Throws when it is not for this member. */
  readonly check: (message: EtcdMessage) => void;
}

/**
 * A length, a message, and etcd's database until the body ends. Resolves when raft has been given
 * the message. @throws HttpRefusal
 */
export async function receiveSnapshot({ context, handlers, snapshotsIn, request, check }: SnapshotReceipt): Promise<void> {
  const { clock, limits, observer, logger } = context;
  const body = bodyOf(context, request, limits.snapshotSilenceMs);
  const { bytes, rest } = await readHead(body);
  const message = snapshotIn(bytes);
  check(message);
  const { from, to, term, snapshot } = message;
  const older = snapshotsIn.get(from);
  older?.request.destroy();
  if (older !== undefined && !(await settlesWithin(clock, limits.snapshotSilenceMs, older.finished)))
    throw new HttpRefusal(503, "another snapshot is being received");
  const { metadata } = snapshot;
  const info = infoFromEtcd(metadata);
  const startedMs = clock.monotonicMs();
  let receivedBytes = 0;
  async function* file(): AsyncGenerator<Uint8Array, void, undefined> {
    for (let piece: Uint8Array | undefined = rest; piece !== undefined; piece = (await body.next()).value ?? undefined) {
      receivedBytes += piece.length;
      if (receivedBytes > limits.snapshotBytesMax) throw new HttpRefusal(500, "failed to save KV snapshot (it is too large)");
      if (piece.length > 0) yield piece;
    }
    // Without a content length, a truncated body would look complete.
    if (!request.complete) throw new Error("the snapshot broke off");
  }
  observer.snapshotReceive?.(from, { type: "started" });
  const received = handlers.onSnapshot(
    { type: "snapshot", from, to, term, snapshot: { metadata } } satisfies SnapshotRequest,
    file(),
    info,
  );
  const finished = received.then(
    () => undefined,
    () => undefined,
  );
  snapshotsIn.set(from, { request, finished });
  try {
    await received;
    observer.snapshotReceive?.(from, { type: "succeeded", ms: clock.monotonicMs() - startedMs, bytes: receivedBytes });
  } catch (error) {
    observer.snapshotReceive?.(from, { type: "failed", ms: clock.monotonicMs() - startedMs });
    logger.warn({ "remote-peer-id": hexId(from), error: String(error), "snapshot-id": info.id }, "receiving a snapshot failed");
    if (error instanceof HttpRefusal) throw error;
    throw new HttpRefusal(500, `failed to save KV snapshot (${Error.isError(error) ? error.message : String(error)})`);
  } finally {
    if (snapshotsIn.get(from)?.request === request) snapshotsIn.delete(from);
  }
}

/** `rest` is the start of the file, received in the same chunk as the end of the message. */
async function readHead(body: AsyncGenerator<Uint8Array, void, undefined>): Promise<{ bytes: Uint8Array; rest: Uint8Array }> {
  const pieces: Uint8Array[] = [];
  let length = 0;
  let wanted = LENGTH_BYTES;
  for (let known = false; ;) {
    while (length < wanted) {
      const { done, value } = await body.next();
      if (done === true) throw new HttpRefusal(400, "failed to decode raft message (unexpected EOF)");
      pieces.push(value);
      length += value.length;
    }
    const all = concatBytes(pieces);
    if (known) return { bytes: all.subarray(LENGTH_BYTES, wanted), rest: all.subarray(wanted) };
    known = true;
    try {
      wanted += readLength(all.subarray(0, LENGTH_BYTES), MESSAGE_BYTES_MAX);
    } catch (error) {
      throw new HttpRefusal(400, `failed to decode raft message (${(error as Error).message})`);
    }
  }
}

function snapshotIn(bytes: Uint8Array): EtcdMessage & { readonly snapshot: NonNullable<EtcdMessage["snapshot"]> } {
  let message: EtcdMessage;
  try {
    message = decodeEtcdMessage(bytes);
  } catch (error) {
    throw new HttpRefusal(400, `failed to decode raft message (${(error as Error).message})`);
  }
  const { snapshot } = message;
  if (message.type !== EtcdType.snapshot || snapshot === undefined) throw new HttpRefusal(400, "wrong raft message type");
  return { ...message, snapshot };
}
