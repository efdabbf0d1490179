/** Lists the deleted keys under a prefix that are not yet compacted, and restores them. */

import { useState } from "preact/hooks";
import { count, moment, plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { DeletedKey } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import type { CallError } from "../member/calls.ts";
import { useFullPage } from "../member/full-pages.ts";
import { go } from "../member/route.ts";
import type { Restored } from "../member/writes.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { ErrorMessage, Loading, Size } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { restoreAll, restoreData } from "./restore.ts";

const SHOWN = 200;

export function DeletedKeys({ prefix, generation }: { readonly prefix: ByteText; readonly generation: number }) {
  const [leased, setLeased] = useState(false);
  /** The selection survives paging. */
  const [picked, setPicked] = useState<ReadonlyMap<string, DeletedKey>>(new Map());
  const [isConfirming, setConfirming] = useState(false);
  const [progress, setProgress] = useState<number | undefined>(undefined);
  const [outcome, setOutcome] = useState<Restored | undefined>(undefined);
  const [failure, setFailure] = useState<CallError | undefined>(undefined);
  const [at, setAt] = useState<readonly string[]>([]);
  const from = at.at(-1);
  const bin = useFullPage(
    "deleted",
    { prefix: toBase64(prefix), leased, limit: SHOWN, ...(from === undefined ? {} : { from }) },
    { changed: generation },
  );
  const keys = bin.value?.keys ?? [];
  const isAllPicked = keys.every((key) => picked.has(key.last.key));
  const more = bin.value?.next !== undefined || at.length > 0;

  const restoreNow = async (which: "picked" | "all"): Promise<void> => {
    setConfirming(false);
    setProgress(0);
    setFailure(undefined);
    try {
      setOutcome(await (which === "picked" ? restoreData([...picked.values()], setProgress) : restoreAll(prefix, { leased }, setProgress)));
      setPicked(new Map());
      setAt([]);
    } catch (reason) {
      setFailure(reason as CallError);
    }
    setProgress(undefined);
    bin.reload();
  };
  const pick = (some: readonly DeletedKey[], isPicked: boolean): void => {
    const next = new Map(picked);
    for (const key of some) {
      if (isPicked) next.set(key.last.key, key);
      else next.delete(key.last.key);
    }
    setPicked(next);
  };
  const isIdle = allowWriting.value && progress === undefined;

  return (
    <section class="bin" aria-label={texts.bin}>
      <header>
        <h2>{texts.binOf(prefix)}</h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ view: undefined })}>
          ✕
        </button>
      </header>
      <p class="muted">{texts.whatTheBinIs}</p>
      <ErrorMessage error={failure ?? bin.error} at={bin.at} />
      {outcome !== undefined && (
        <p class="good" role="status">
          ✓ {texts.restored(outcome.restored)} {outcome.kept > 0 && texts.skippedExisting(outcome.kept)}
          {outcome.leftOut > 0 && ` ${texts.leftOut(outcome.leftOut)}`}
        </p>
      )}
      <div class="tools">
        <button
          type="button"
          class="main"
          disabled={!isIdle || picked.size === 0}
          onClick={() => whenUnlocked(() => void restoreNow("picked"))}
        >
          {progress !== undefined ? texts.restoring(progress) : picked.size > 0 ? texts.restoreCount(picked.size) : texts.restoreSelected}
        </button>
        <button type="button" disabled={!isIdle || keys.length === 0} onClick={() => whenUnlocked(() => setConfirming(true))}>
          {texts.restoreAll} …
        </button>
        <label class="check">
          <input
            type="checkbox"
            checked={leased}
            onChange={() => {
              setLeased(!leased);
              setPicked(new Map());
              setAt([]);
            }}
          />
          {texts.withLeased}
        </label>
      </div>
      {bin.value === undefined && bin.error === undefined && <Loading />}
      {bin.value !== undefined && keys.length === 0 && !more && <p>{texts.nothingDeleted(bin.value.compactRevision)}</p>}
      {keys.length > 0 && (
        <div class="scrolls">
          <table>
            <thead>
              <tr>
                <th scope="col">
                  <span class="hidden">{texts.pick}</span>
                  <input type="checkbox" aria-label={texts.pickPage} checked={isAllPicked} onChange={() => pick(keys, !isAllPicked)} />
                </th>
                <th scope="col">{texts.key}</th>
                <th scope="col" class="number">
                  {texts.size}
                </th>
                <th scope="col">{texts.wasDeleted}</th>
              </tr>
            </thead>
            <tbody>
              {keys.map((key) => (
                <tr key={key.last.key}>
                  <td>
                    <input
                      type="checkbox"
                      aria-label={texts.pickThis(fromBase64(key.last.key))}
                      checked={picked.has(key.last.key)}
                      onChange={({ currentTarget }) => pick([key], currentTarget.checked)}
                    />
                  </td>
                  <td>
                    <button type="button" class="link" onClick={() => go({ key: fromBase64(key.last.key), view: undefined })}>
                      <KeyName bytes={fromBase64(key.last.key)} below={prefix} />
                    </button>
                  </td>
                  <td class="number">
                    <Size bytes={key.last.size} />
                  </td>
                  <td>
                    {key.time === undefined ? texts.atRevision(key.revision) : moment(key.time, memberNow.value)}
                    {key.leaseGone && <span class="muted"> {texts.withItsLease}</span>}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {more && (
        <p>
          <button type="button" disabled={at.length === 0} onClick={() => setAt(at.slice(0, -1))}>
            {texts.previous}
          </button>{" "}
          <button
            type="button"
            disabled={bin.value?.next === undefined}
            onClick={() => bin.value?.next !== undefined && setAt([...at, bin.value.next])}
          >
            {texts.next}
          </button>{" "}
          <span class="muted">{texts.pageOf(count(at.length * SHOWN + 1), plural(keys.length, "key"))}</span>
        </p>
      )}
      {isConfirming && (
        <ConfirmDialog
          title={texts.confirmRestoreAll(prefix)}
          verb={more ? texts.restoreAll : texts.restoreCount(keys.length)}
          run={async () => void restoreNow("all")}
          close={() => setConfirming(false)}
        >
          <p>{texts.restoreAllEffect(more ? undefined : keys.length)}</p>
          <p>{texts.restoreAllLeavesOut}</p>
        </ConfirmDialog>
      )}
    </section>
  );
}
