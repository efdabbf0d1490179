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

/** Restores the chosen keys, except those that the undo rule leaves out. */
export async function restoreData(
  chosen: readonly DeletedKey[],
  onProgress: (through: number) => void,
  all?: readonly DeletedKey[],
): Promise<Restored> {
  const { planUndo, targetOf, blockingOf } = await import("./undo-plan.ts");
  const keys = planUndo(chosen, all);
  return { ...(await restore(keys, { targetOf, blockingOf }, onProgress)), leftOut: chosen.length - keys.length };
}

/** Lists all keys first, because restoring removes keys from the list and would shift its pages. */
async function allDeleted(prefix: ByteText, isWanted: (key: DeletedKey) => boolean): Promise<DeletedKey[]> {
  const keys: DeletedKey[] = [];
  for await (const page of deletedBelow(prefix, true)) keys.push(...page.filter(isWanted));
  return keys;
}

export async function restoreAll(
  prefix: ByteText,
  { leased }: { readonly leased: boolean },
  onProgress: (through: number) => void,
): Promise<Restored> {
  const all = await allDeleted(prefix, () => true);
  return restoreData(
    all.filter((key) => leased || !key.leaseGone),
    onProgress,
    all,
  );
}

/**
 * Restores all keys that one revision deleted. Returns false if some were skipped because they had
 * been recreated.
 */
export async function restoreDeletion(prefix: ByteText, revision: string): Promise<boolean> {
  const { kept } = await restoreData(await allDeleted(prefix, (key) => key.revision === revision), () => undefined);
  return kept === 0;
}
