/** The keys of a range, page by page. */
import { fromBase64 } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { callV3 } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { past } from "../member/route.ts";
import { Paging, useCursors } from "../parts/cursor-paging.tsx";
import { KeyLinks } from "../parts/key-links.tsx";
import { ListState } from "../parts/list-state.tsx";
import { texts } from "../texts.ts";

const SHOWN = 50;

/** `from` and `end` are in base64. */
export function RangeKeys({ from, end }: { readonly from: string; readonly end: string }) {
  const cursors = useCursors();
  const revision = past.value;
  // The extra key is the start of the next page.
  const request = { key: cursors.page.from ?? (from || "AA=="), range_end: end, keys_only: true, limit: SHOWN + 1, revision };
  const list = useFresh(
    `${request.key} ${revision}`,
    (signal) => callV3<{ kvs?: readonly { key: string }[] }>("kv/range", request, signal),
    {
      changed: about.value?.revision,
    },
  );
  const kvs = list.value?.kvs ?? [];
  const keys = kvs.slice(0, SHOWN).map(({ key }) => fromBase64(key));
  return (
    <>
      <ListState of={list} count={keys.length} empty={texts.noKeysInRange} />
      <KeyLinks keys={keys} at={revision} />
      <Paging cursors={cursors} next={kvs[SHOWN]?.key} />
    </>
  );
}
