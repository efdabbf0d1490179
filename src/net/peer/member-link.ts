import type { MemberId } from "../../base/ids.ts";
import type { Message } from "../../raft/index.ts";
import type { PeerKind, PeerRequestKind, PeerRequestOptions } from "./transport.ts";

/** The link to one other member, whether it runs holdfast or etcd. */
export interface MemberLink {
  readonly id: MemberId;
  readonly kind: PeerKind;
  readonly urls: readonly string[];
  /** Monotonic ms; undefined while it is not connected. */
  readonly connectedSinceMs: number | undefined;
  /** Monotonic ms when data last arrived, also over an earlier connection. */
  readonly lastHeardMs?: number | undefined;
  /** Begins to dial and never stops before `close`. */
  start(): void;
  /** Redials immediately, because the peer is known to be up. */
  kick(): void;
  setUrls(urls: readonly string[]): void;
  enqueue(message: Message): void;
  request(kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array>;
  close(): void;
}
