/** Names the format of a codec's bytes, so that a writer without the codec can read their fields. */
import type { Format } from "../../layouts/stored-index.ts";
import type { Codec } from "./codec.ts";
import { withoutSchema } from "./validation.ts";

/** A property of the codec's `decode`, so that a codec which wraps it is not taken for it. */
const FORMAT = Symbol.for("holdfast.format");

export function setFormat(codec: Codec<unknown>, format: Format): void {
  Reflect.set(codec.decode, FORMAT, format);
}

export function formatOf(codec: Codec<unknown>): Format {
  return Reflect.get(withoutSchema(codec).decode, FORMAT) ?? "custom";
}
