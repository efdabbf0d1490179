/** Applies the undo rule to deleted keys. It is loaded on demand, and shares no code with the page. */
import { isIndexKey, rootsOf } from "../../../layouts/collection-plan.ts";
import { blockOf, JobFates, jobKeyOf, ownedAs, restoredKey } from "../../../layouts/undo-rule.ts";
import type { ByteText } from "../bytes/byte-text.ts";
import type { DeletedKey } from "../contract.ts";

export { isIndexKey, planOf } from "../../../layouts/collection-plan.ts";

/** The key that is written for a deleted key, which is in base64. */
export function targetOf(key: string, modRevision: string | undefined): ByteText {
  return restoredKey(atob(key), Number(modRevision ?? 0)) as ByteText;
}

/** The operation that makes a restored job block its key, if it does. */
export function blockingOf(key: ByteText, value: ByteText): object[] {
  const block = blockOf(key, value);
  if (block === undefined) return [];
  const put = (name: string, text: string): object => ({ request_put: { key: btoa(name), value: btoa(text) } });
  const isFree = { key: btoa(block.taken), result: "EQUAL", target: "CREATE", create_revision: "0" };
  return [
    { request_txn: { compare: [isFree], success: [put(block.taken, block.id)], failure: block.otherwise.map((name) => put(name, "")) } },
  ];
}

/** Whether the key belongs to a lock, an election, a worker or a schedule. */
export function isOwned(key: ByteText, lease: string): boolean {
  return ownedAs(key, BigInt(lease)) !== undefined;
}

/** The chosen keys to write, in order. With `all` deleted keys, finished jobs are left out too. */
export function planUndo(chosen: readonly DeletedKey[], all: readonly DeletedKey[] | undefined): DeletedKey[] {
  const jobs = all && new JobFates();
  // The list of `jobs/` alone does not show which jobs have finished.
  const hasStates = all?.some(({ last }) => (jobKeyOf(atob(last.key))?.role ?? "jobs") !== "jobs") === true;
  for (const { last, revision } of hasStates ? all : []) jobs?.onDeleted(atob(last.key), Number(revision));
  const isData = ({ last, revision }: DeletedKey): boolean =>
    (ownedAs(atob(last.key), BigInt(last.lease ?? 0)) ?? jobs?.leftOut(atob(last.key), Number(revision))) === undefined;
  // In this order, a job has its payload before a worker sees it.
  const target = ({ last }: DeletedKey): ByteText => targetOf(last.key, last.modRevision);
  return chosen.filter(isData).sort((a, b) => (target(a) < target(b) ? -1 : 1));
}

/**
 * The index definitions that were deleted together with their collection's records, by the
 * collection's prefix. An index that was dropped before has another revision.
 */
export function deletedDefinitions(keys: readonly DeletedKey[]): Map<string, DeletedKey[]> {
  const deletions = new Set(keys.flatMap(({ last, revision }) => rootsOf(atob(last.key)).map((root) => `${revision} ${root}`)));
  const definitions = new Map<string, DeletedKey[]>();
  for (const one of keys) {
    const [, root, id] = /^(.*\/)index\/([^/]+)\/definition$/s.exec(atob(one.last.key)) ?? [];
    if (root !== undefined && deletions.has(`${one.revision} ${root}`) && isIndexKey(`${root}indexes/${id}`, ""))
      definitions.set(root, [...(definitions.get(root) ?? []), one]);
  }
  return definitions;
}
