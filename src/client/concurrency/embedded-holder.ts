/**
 * Recognizes the locks that an embedded member's program left behind when it was restarted.
 *
 * A member runs in one process at a time, and its embedded client can reach the cluster only
 * through it. A claim from another embedded client of the same member therefore comes from before
 * a restart, and its lease is no longer kept alive. If that client is still open in this process,
 * its holder may not have been notified yet, so the claim is left to expire.
 */
import type { EtcdClient } from "../client.ts";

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
  const holder = `member ${embedding.memberId()} client ${Math.random().toString(36).slice(2)}`;
  holders.set(embedding, holder);
  openHolders().add(holder);
  client.onClose(() => openHolders().delete(holder));
  return holder;
}

/** The start that the names of all clients of `holder`'s member share. */
export function memberPart(holder: string): string {
  return holder.slice(0, holder.lastIndexOf(" ") + 1);
}

/** Whether `other` is a client of the same member as `holder`, from before a restart. */
export function isPredecessor(holder: string, other: string): boolean {
  return other.startsWith(memberPart(holder)) && !openHolders().has(other);
}
