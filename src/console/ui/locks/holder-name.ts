/** Names a lock's holder. The client of an embedded member calls itself by that member's ID. */
import { hexId } from "../bytes/amounts.ts";
import type { ByteText } from "../bytes/byte-text.ts";
import { health } from "../member/health.ts";
import { inWords } from "../parts/commands.ts";

const EMBEDDED = /^member ([0-9a-f]+) client \S+$/;

export function holderName(bytes: ByteText): string {
  const [, memberId] = EMBEDDED.exec(bytes) ?? [];
  const member = health.value.value?.members.find(({ id }) => hexId(id) === memberId);
  return member === undefined ? inWords(bytes, 80) : `member ${member.name}`;
}
