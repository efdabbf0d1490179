/** Converts MessagePack to JSON. The decoder is loaded on first use. */
import type { ByteText } from "./byte-text.ts";
import { recognise } from "./values.ts";

/** Undefined for other values. */
export async function asMsgpack(bytes: ByteText): Promise<ByteText | undefined> {
  const { form, isManaged } = recognise(bytes);
  return form !== "hex" || isManaged ? undefined : (await import("../jobs/msgpack.ts")).msgpackAsJson(bytes);
}

/** The MessagePack integers from -128 to 191 that are also one character of valid UTF-8. */
export function asMsgpackNumber(bytes: ByteText): number | undefined {
  if (!/^(?:[^\x80-\xff]|[\xcc\xd0][\x80-\xbf])$/.test(bytes)) return undefined;
  return bytes.charCodeAt(bytes.length - 1) - (bytes[0] === "\xd0" ? 256 : 0);
}
