/** Says before a deletion which of its keys can be restored. */
import type { ByteText } from "../bytes/byte-text.ts";
import { useFresh } from "../member/polling.ts";
import { undoRule } from "../member/writes.ts";
import { texts } from "../texts.ts";

interface RestorePromiseProps {
  /** The keys that will be deleted, or the first of them. */
  readonly keys: readonly { readonly key: ByteText; readonly lease?: string }[];
  readonly count: number;
}

export function RestorePromise({ keys, count }: RestorePromiseProps) {
  const rule = useFresh("undo rule", undoRule).value;
  if (rule === undefined) return null;
  const owned = keys.filter(({ key, lease = "0" }) => rule.isOwned(key, lease)).length;
  const isSample = keys.length < count;
  return (
    <>
      {owned > 0 && <p class="warning">{texts.cannotBeRestored(owned, isSample)}</p>}
      {owned < keys.length && (
        <p class="muted">
          {texts.canBeRestored(owned > 0)} {isSample && texts.restoreAllLeavesOut}
        </p>
      )}
    </>
  );
}
