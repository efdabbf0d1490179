/** Converts MessagePack to JSON. The decoder is loaded on first use. */
import type { ByteText } from "./byte-text.ts";

/** Undefined for other values. The same bytes may also be text: they do not name their codec. */
export async function asMsgpack(bytes: ByteText): Promise<ByteText | undefined> {
  if (bytes >= "\x80") return (await import("../jobs/msgpack.ts")).msgpackAsJson(bytes);
  // An ASCII byte is a whole number, so nothing can follow it.
  return bytes.length === 1 ? String(bytes.charCodeAt(0)) : undefined;
}
