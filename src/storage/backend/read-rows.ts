import { copyBytes } from "../../base/bytes/bytes.ts";
import type { Backend, WantedRows } from "./backend.ts";

/** `Backend.readRows` for every backend. */
export async function readRows(backend: Backend, wanted: WantedRows): Promise<void> {
  if (backend.readRows !== undefined) return backend.readRows(wanted);
  const values = await backend.getMany(Array.from({ length: wanted.length }, (_, slot) => copyBytes(wanted.keyAt(slot))));
  for (const [slot, value] of values.entries()) if (value !== undefined) wanted.take(slot, value, 0, value.length);
}
