/** Converts MessagePack to JSON. The decoder is loaded on first use. */
import type { ByteText } from "./byte-text.ts";
import { recognise } from "./values.ts";

/** Undefined for other values. */
export async function asMsgpack(bytes: ByteText): Promise<ByteText | undefined> {
  const { form, isManaged } = recognise(bytes);
  return form !== "hex" || isManaged ? undefined : (await import("../jobs/msgpack.ts")).msgpackAsJson(bytes);
}
