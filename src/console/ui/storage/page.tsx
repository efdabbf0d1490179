/** The Storage page: the quota, the limits of prefixes, what takes the space, and how to free it. */
import { useRef } from "preact/hooks";
import { toBase64 } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { health } from "../member/health.ts";
import { useResponse } from "../member/polling.ts";
import { route } from "../member/route.ts";
import { ListState } from "../parts/list-state.tsx";
import { Limits } from "./limits.tsx";
import { Folders, LargestKeys } from "./rankings.tsx";
import { Steps } from "./steps.tsx";
import { Policy, Summary } from "./summary.tsx";
import { texts } from "./texts.ts";

const SHOWN = 20;
/** Each response takes a pass over the index, so a large store is measured less often. */
const EVERY_MS = { small: 10_000, large: 60_000 };
const LARGE_BYTES = 50e6;

export function StoragePage() {
  const { prefix } = route.value;
  const every = useRef(EVERY_MS.small);
  const storage = useResponse(
    "storage",
    { prefix: toBase64(prefix), limit: SHOWN },
    { every: every.current, changed: about.value?.compactRevision },
  );
  const { value } = storage;
  if (value !== undefined) every.current = value.storeBytes < LARGE_BYTES ? EVERY_MS.small : EVERY_MS.large;
  const isWholeStore = prefix === "" && value?.restricted === false;
  const limits = <Limits limits={value?.limits ?? []} />;
  // The header's link to a full limit leads here.
  const hasFullLimit = (health.value.value?.fullLimits.length ?? 0) > 0;
  return (
    <div class="page">
      <section class="panel padded" aria-label={texts.pages.storage}>
        {value !== undefined && <Summary storage={value} />}
        <ListState of={storage} count={value?.keys.length ?? 0} restricted={value?.restricted === true} />
      </section>
      {hasFullLimit && limits}
      <Steps historyBytes={isWholeStore ? value.total.historyBytes : undefined} reload={storage.reload} />
      {value !== undefined && (
        <>
          <Policy storage={value} />
          <Folders storage={value} prefix={prefix} />
          <LargestKeys keys={value.keys} prefix={prefix} />
          {!hasFullLimit && limits}
        </>
      )}
    </div>
  );
}
