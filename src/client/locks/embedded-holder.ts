/**
 * Recognizes the locks that an embedded member's program left behind when it was restarted.
 *
 * Invariant: a claim is taken over only if its process has exited, or if its client ran in this
 * process and is closed. Any other claim is left to expire. The member's ID alone proves nothing: a
 * member unlocks its data directory while it waits for disk space, and a machine can be cloned. The
 * old holder then still relies on its lease.
 */

import type { EtcdClient } from "../client.ts";
import { randomName } from "../random.ts";

/** On the global object, because hot reloading gives a process several copies of this module. */
const OPEN = Symbol.for("holdfast.openEmbeddedClients");

type Client = Pick<EtcdClient, "embedding" | "onClose">;

const holders = new WeakMap<object, string>();

function openHolders(): Set<string> {
  const scope = globalThis as { [OPEN]?: Set<string> };
  scope[OPEN] ??= new Set();
  return scope[OPEN];
}

/** Names an embedded client and its member. Undefined for all other clients. */
export function holderOf(client: Client): string | undefined {
  const { embedding } = client;
  if (embedding === undefined) return undefined;
  const known = holders.get(embedding);
  if (known !== undefined) return known;
  const holder = `member ${embedding.memberId()} client ${randomName()}@${embedding.process}`;
  holders.set(embedding, holder);
  openHolders().add(holder);
  client.onClose(() => openHolders().delete(holder));
  return holder;
}

/**
 * The value of a lock's claim. The holder comes last: an earlier release then does not recognize a
 * claim with an identity, and leaves it to expire.
 */
export function claimValue(identity: string | undefined, holder: string | undefined): string {
  return identity === undefined || holder === undefined ? (identity ?? holder ?? "") : `${identity}\n${holder}`;
}

export function holderInValue(value: string): string {
  return value.slice(value.lastIndexOf("\n") + 1);
}

/** The start that the names of all clients of `holder`'s member share. */
export function memberPart(holder: string): string {
  return holder.slice(0, holder.lastIndexOf(" ") + 1);
}

/** Whether `other` is a client of the same member as `client`, from before a restart. */
export function isPredecessor(client: Client, other: string): boolean {
  const holder = holderOf(client);
  if (holder === undefined || !other.startsWith(memberPart(holder)) || openHolders().has(other)) return false;
  return client.embedding?.mayBeAnotherLiveProcess(other.slice(other.indexOf("@") + 1)) === false;
}
