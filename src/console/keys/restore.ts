/** Finds and restores the deleted keys under a prefix. */
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import type { DeletedKey } from "../contract.ts";
import { call } from "../member/calls.ts";
import { type Restored, restore } from "../member/writes.ts";

/** Yields the deleted keys a page at a time, which bounds the size of each response. */
export async function* deletedBelow(prefix: ByteText, leased: boolean): AsyncGenerator<readonly DeletedKey[]> {
  let from: string | undefined;
  do {
    const page = await call("deleted", { prefix: toBase64(prefix), leased, limit: 1000, ...(from === undefined ? {} : { from }) });
    yield page.keys;
    from = page.next;
  } while (from !== undefined);
}

export async function restoreAll(
  prefix: ByteText,
  options: { readonly leased: boolean; readonly only?: (key: DeletedKey) => boolean },
  onProgress: (through: number) => void,
): Promise<Restored> {
  // List all keys first: restoring removes keys from the list and would shift its pages.
  const keys: DeletedKey[] = [];
  for await (const page of deletedBelow(prefix, options.leased))
    keys.push(...(options.only === undefined ? page : page.filter(options.only)));
  return restore(keys, onProgress);
}

/**
 * Restores all keys that one revision deleted. Returns false if some were skipped because they had
 * been recreated.
 */
export async function restoreDeletion(prefix: ByteText, revision: string): Promise<boolean> {
  const { kept } = await restoreAll(prefix, { leased: true, only: (key) => key.revision === revision }, () => undefined);
  return kept === 0;
}
