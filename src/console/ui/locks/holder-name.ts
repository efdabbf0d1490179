/** Names a lock's holder. The client of an embedded member calls itself by that member's ID. */
import { hexId } from "../bytes/amounts.ts";
import type { ByteText } from "../bytes/byte-text.ts";
import { health } from "../member/health.ts";
import { inWords } from "../parts/commands.ts";

const EMBEDDED = /^member ([0-9a-f]+) client \S+$/;
const NAMED = /^(.+)\nmember [0-9a-f]+ client \S+$/s;

export function holderName(bytes: ByteText, lease: string): string {
  // A session's identity precedes the name of its embedded client.
  const [, identity] = NAMED.exec(bytes) ?? [];
  const [, memberId] = EMBEDDED.exec(bytes) ?? [];
  const member = health.value.value?.members.find(({ id }) => hexId(id) === memberId);
  // The sessions of one app differ only in their leases.
  return member === undefined ? inWords(identity ?? bytes, 80) : `…${hexId(lease).slice(-6)} on ${member.name}`;
}
