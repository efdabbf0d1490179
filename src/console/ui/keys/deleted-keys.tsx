/** Lists the deleted keys under a prefix that are not yet compacted, and restores them. */

import { useState } from "preact/hooks";
import { count, moment, plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { DeletedKey } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import { confirmed } from "../member/confirmation.ts";
import { useFullPage } from "../member/full-pages.ts";
import { allBelow, mayWriteSome } from "../member/permissions.ts";
import { go, past } from "../member/route.ts";
import { undoRule } from "../member/writes.ts";
import { ErrorMessage, Size } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { useAction } from "../parts/use-action.ts";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { allDeleted, describeRestored, latestDeletions, type Restored, restoreData } from "./restore.ts";

const SHOWN = 200;

export function DeletedKeys({ prefix, generation }: { readonly prefix: ByteText; readonly generation: number }) {
  const [leased, setLeased] = useState(false);
  /** The selection survives paging. */
  const [picked, setPicked] = useState<ReadonlyMap<string, DeletedKey>>(new Map());
  const [progress, setProgress] = useState<number | undefined>(undefined);
  const [outcome, setOutcome] = useState<Restored | undefined>(undefined);
  const action = useAction();
  const [at, setAt] = useState<readonly string[]>([]);
  const from = at.at(-1);
  const bin = useFullPage(
    "deleted",
    { prefix: toBase64(prefix), leased, indexes: false, limit: SHOWN, ...(from === undefined ? {} : { from }) },
    { changed: generation },
  );
  const keys = bin.value?.keys ?? [];
  const isAllPicked = keys.every((key) => picked.has(key.last.key));
  const more = bin.value?.next !== undefined || at.length > 0;

  const restore = async (chosen: readonly DeletedKey[], all?: readonly DeletedKey[]): Promise<void> => {
    setOutcome(undefined);
    setProgress(0);
    try {
      const result = await restoreData(chosen, setProgress, all);
      setOutcome(result);
      if (result.error !== undefined) throw result.error;
      setPicked(new Map());
      setAt([]);
    } finally {
      setProgress(undefined);
      bin.reload();
    }
  };
  /** Counts the keys on all pages first. With `revision`, restores only that deletion. */
  const restoreMany = async (revision?: string): Promise<void> => {
    const all = await allDeleted(prefix);
    const chosen = all.filter((key) => (revision === undefined ? leased || !key.leaseGone : key.revision === revision));
    const title = revision === undefined ? texts.confirmRestoreAll(prefix) : texts.confirmRestoreDeletion(revision);
    const written = (await undoRule()).planUndo(chosen, all).filter(({ ofIndex }) => !ofIndex).length;
    const paragraphs = [texts.restoreAllEffect(written), texts.restoreAllLeavesOut];
    if (await confirmed({ title, paragraphs, verb: texts.restoreCount(written) })) await restore(chosen, all);
  };
  const start = (work: () => Promise<void>): void => whenUnlocked(() => action.run(work));
  const pick = (some: readonly DeletedKey[], isPicked: boolean): void => {
    const next = new Map(picked);
    for (const key of some) {
      if (isPicked) next.set(key.last.key, key);
      else next.delete(key.last.key);
    }
    setPicked(next);
  };
  const isSuccess = outcome !== undefined && outcome.restored > 0 && outcome.error === undefined && outcome.races.length === 0;
  const isIdle = allowWriting.value && mayWriteSome(allBelow(prefix)) && !action.isBusy;

  return (
    <section class="bin" aria-label={texts.bin}>
      <header>
        <h2>{texts.binOf(prefix)}</h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ view: undefined })}>
          ✕
        </button>
      </header>
      <p class="muted">{texts.whatTheBinIs}</p>
      {past.value !== undefined && <p class="warning">{texts.binIsCurrent}</p>}
      <ErrorMessage error={action.error} />
      {outcome !== undefined && (
        <p class={isSuccess ? "good" : "warning"} role="status">
          {isSuccess && "✓ "}
          {describeRestored(outcome)}
        </p>
      )}
      <div class="tools">
        <button
          type="button"
          class="main"
          disabled={!isIdle || picked.size === 0}
          onClick={() => start(async () => restore(await latestDeletions([...picked.values()])))}
        >
          {progress !== undefined ? texts.restoring(progress) : picked.size > 0 ? texts.restoreCount(picked.size) : texts.restoreSelected}
        </button>
        <button type="button" disabled={!isIdle || keys.length === 0} onClick={() => start(restoreMany)}>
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
      <ListState of={bin} count={keys.length} empty={!more && texts.nothingDeleted(bin.value?.compactRevision ?? "", !leased)} />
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
              {keys.map((key, row) => (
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
                    {key.revision !== keys[row - 1]?.revision && (
                      <div>
                        <button type="button" class="link" disabled={!isIdle} onClick={() => start(() => restoreMany(key.revision))}>
                          {texts.restoreDeletion} …
                        </button>
                      </div>
                    )}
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
    </section>
  );
}
