/**
 * Shows how the keys under a prefix differ between two revisions. The revisions and the open key are
 * in the address, so Back and bookmarks return to the result.
 */
import { useLayoutEffect, useState } from "preact/hooks";
import { plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, shown, toBase64 } from "../bytes/byte-text.ts";
import type { AboutResponse, DifferenceKind } from "../contract.ts";
import { fullPage } from "../member/full-pages.ts";
import { useFresh } from "../member/polling.ts";
import { go, route } from "../member/route.ts";
import { download } from "../parts/download.ts";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { texts } from "../texts.ts";
import { KeyDifference } from "./change-view.tsx";

const KINDS = ["added", "changed", "removed"] as const;
/** The comparison stops after this many differences. */
const DIFFERENCES_MAX = 50_000;
const SHOWN = 500;

interface Result {
  readonly base: string;
  readonly target: string;
  readonly kinds: Readonly<Record<DifferenceKind, readonly ByteText[]>>;
  readonly count: number;
  readonly isCut: boolean;
}

export function Comparison({ prefix, status }: { readonly prefix: ByteText; readonly status: AboutResponse }) {
  const newest = status.revision;
  const oldest = String(Math.max(1, Number(status.compactRevision)));
  const [span, base = oldest, target = newest] = /^(\d+)-(\d+)$/.exec(route.value.span ?? "") ?? [];
  const [input, setInput] = useState({ base, target });
  useLayoutEffect(() => setInput({ base, target }), [span]);
  const result = useFresh(`${span}`, (signal) => compare(prefix, base, target, signal), { wanted: span !== undefined });
  const submit = (event: Event): void => {
    event.preventDefault();
    go({ span: `${Number(input.base)}-${Number(input.target)}`, key: undefined });
  };
  const field = (label: string, name: keyof typeof input) => (
    <label>
      {label}
      <input
        type="number"
        min={oldest}
        max={newest}
        required
        value={input[name]}
        onInput={(event) => setInput({ ...input, [name]: event.currentTarget.value })}
      />
    </label>
  );
  return (
    <section aria-label={texts.compareRevisions}>
      <h2>{texts.comparisonOf(prefix)}</h2>
      <form class="tools compare-form" onSubmit={submit}>
        {field(texts.fromRevision, "base")}
        {field(texts.toRevision, "target")}
        <button type="submit" class="main">
          {texts.compare}
        </button>
      </form>
      {span !== undefined && (
        <ListState
          of={result}
          count={result.value?.count ?? 0}
          partial={result.value?.isCut === true && texts.comparisonStopped(result.value.count)}
        />
      )}
      {result.value !== undefined && <Net result={result.value} prefix={prefix} />}
    </section>
  );
}

function Net({ result, prefix }: { readonly result: Result; readonly prefix: ByteText }) {
  const { added, changed, removed } = result.kinds;
  return (
    <>
      <p role="status">
        <b class="added">{texts.addedCount(added.length)}</b>, <b>{texts.changedCount(changed.length)}</b>,{" "}
        <b class="removed">{texts.removedCount(removed.length)}</b>
      </p>
      <p>
        <button type="button" onClick={() => exportLines(result)}>
          {texts.exportLines}
        </button>
      </p>
      {KINDS.map((kind) => (
        <Keys key={kind} kind={kind} result={result} prefix={prefix} />
      ))}
    </>
  );
}

function Keys({ kind, result, prefix }: { readonly kind: DifferenceKind; readonly result: Result; readonly prefix: ByteText }) {
  const keys = result.kinds[kind];
  const open = route.value.key;
  if (keys.length === 0) return null;
  return (
    <>
      <h3>{texts.kinds[kind]}</h3>
      <ul class="plain keys">
        {keys.slice(0, SHOWN).map((key) => (
          <li key={key}>
            <button type="button" class="link" aria-expanded={key === open} onClick={() => go({ key: key === open ? undefined : key })}>
              <KeyName bytes={key} below={prefix} />
            </button>
            {key === open && <KeyDifference bytes={key} from={result.base} to={result.target} />}
          </li>
        ))}
      </ul>
      {keys.length > SHOWN && <p class="muted">{texts.andMore(plural(keys.length - SHOWN, "key"))}</p>}
    </>
  );
}

async function compare(prefix: ByteText, base: string, target: string, signal: AbortSignal): Promise<Result> {
  const kinds: Record<DifferenceKind, ByteText[]> = { added: [], changed: [], removed: [] };
  let count = 0;
  let from: string | undefined;
  do {
    const page = await fullPage(
      "compare",
      { prefix: toBase64(prefix), base, target, limit: 1000, ...(from === undefined ? {} : { from }) },
      signal,
    );
    for (const { key, kind } of page.differences) kinds[kind].push(fromBase64(key));
    count += page.differences.length;
    from = page.next;
  } while (from !== undefined && count < DIFFERENCES_MAX);
  return { base, target, kinds, count, isCut: from !== undefined };
}

/** Exports one JSON line per key, with the key in both readable and base64 form. */
function exportLines({ base, target, kinds, isCut }: Result): void {
  const lines = Object.entries(kinds).flatMap(([kind, keys]) =>
    keys.map((key) => JSON.stringify({ kind, key: shown(key), base64: toBase64(key) })),
  );
  download(`${lines.join("\n")}\n`, `changes-${base}-${target}${isCut ? "-incomplete" : ""}.jsonl`);
}
