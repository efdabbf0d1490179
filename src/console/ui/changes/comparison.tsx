/** Shows the net difference between two revisions under a prefix. */
import { useState } from "preact/hooks";
import { plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, shown, toBase64 } from "../bytes/byte-text.ts";
import type { AboutResponse } from "../contract.ts";
import { addressOf } from "../member/address.ts";
import { type CallError, call } from "../member/calls.ts";
import { download } from "../parts/download.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { texts } from "../texts.ts";

/** The maximum number of changes to scan. */
const CHANGES_MAX = 50_000;
const SHOWN = 500;

type Kind = "added" | "changed" | "removed";

interface Result {
  readonly after: string;
  readonly upTo: string;
  readonly kinds: Readonly<Record<Kind, readonly ByteText[]>>;
  /** The scan stopped at `CHANGES_MAX`. */
  readonly isCut: boolean;
}

export function Comparison({ prefix, status }: { readonly prefix: ByteText; readonly status: AboutResponse }) {
  const newest = status.revision;
  const oldest = String(Math.max(1, Number(status.compactRevision)));
  const [after, setAfter] = useState(oldest);
  const [upTo, setUpTo] = useState(newest);
  const [result, setResult] = useState<Result | undefined>(undefined);
  const [error, setError] = useState<CallError | undefined>(undefined);
  const [looked, setLooked] = useState<number | undefined>(undefined);
  const compare = async (event: Event): Promise<void> => {
    event.preventDefault();
    setLooked(0);
    setError(undefined);
    try {
      setResult(await netChanges(prefix, after, upTo, setLooked));
    } catch (reason) {
      setError(reason as CallError);
    }
    setLooked(undefined);
  };
  return (
    <section aria-label={texts.compareRevisions}>
      <h2>{texts.comparisonOf(prefix)}</h2>
      <form class="tools compare-form" onSubmit={(event) => void compare(event)}>
        <label>
          {texts.fromRevision}
          <input type="number" min={oldest} max={newest} required value={after} onInput={(event) => setAfter(event.currentTarget.value)} />
        </label>
        <label>
          {texts.toRevision}
          <input type="number" min={oldest} max={newest} required value={upTo} onInput={(event) => setUpTo(event.currentTarget.value)} />
        </label>
        <button type="submit" class="main" disabled={looked !== undefined}>
          {looked === undefined ? texts.compare : texts.changesScanned(looked)}
        </button>
      </form>
      <ErrorMessage error={error} />
      {result !== undefined && <Net result={result} prefix={prefix} />}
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
        {result.isCut && <span class="muted"> {texts.newestOnly(CHANGES_MAX)}</span>}
      </p>
      <p>
        <button type="button" onClick={() => exportLines(result)}>
          {texts.exportLines}
        </button>
      </p>
      {(["added", "changed", "removed"] as const).map((kind) => (
        <Keys
          key={kind}
          title={texts.kinds[kind]}
          keys={result.kinds[kind]}
          prefix={prefix}
          at={kind === "removed" ? result.after : result.upTo}
        />
      ))}
    </>
  );
}

function Keys({
  title,
  keys,
  prefix,
  at,
}: {
  readonly title: string;
  readonly keys: readonly ByteText[];
  readonly prefix: ByteText;
  readonly at: string;
}) {
  if (keys.length === 0) return null;
  return (
    <>
      <h3>{title}</h3>
      <ul class="plain keys">
        {keys.slice(0, SHOWN).map((key) => (
          <li key={key}>
            <a href={addressOf({ page: "keys", prefix: "", key, at })}>
              <KeyName bytes={key} below={prefix} />
            </a>
          </li>
        ))}
      </ul>
      {keys.length > SHOWN && <p class="muted">{texts.andMore(plural(keys.length - SHOWN, "key"))}</p>}
    </>
  );
}

/** Derives each key's net change from its first and last change between the two revisions. */
async function netChanges(prefix: ByteText, after: string, upTo: string, onProgress: (looked: number) => void): Promise<Result> {
  const found = new Map<string, { wasThere: boolean; isThere: boolean }>();
  let looked = 0;
  let from: string | undefined;
  do {
    const page = await call("changes", { prefix: toBase64(prefix), after, upTo, limit: 1000, ...(from === undefined ? {} : { from }) });
    for (const change of page.groups.flatMap((group) => group.changes)) {
      const wasThere = change.type === "delete" || change.version !== "1";
      const known = found.get(change.key);
      if (known === undefined) found.set(change.key, { wasThere, isThere: change.type === "put" });
      // Changes arrive newest first, so the last one seen shows whether the key existed before.
      else known.wasThere = wasThere;
      looked += 1;
    }
    onProgress(looked);
    from = page.next;
  } while (from !== undefined && looked < CHANGES_MAX);
  const kinds: Record<Kind, ByteText[]> = { added: [], changed: [], removed: [] };
  for (const [key, { wasThere, isThere }] of found) {
    if (wasThere || isThere) kinds[wasThere ? (isThere ? "changed" : "removed") : "added"].push(fromBase64(key));
  }
  for (const keys of Object.values(kinds)) keys.sort();
  return { after, upTo, kinds, isCut: from !== undefined };
}

/** Exports one JSON line per key, with the key in both readable and base64 form. */
function exportLines({ after, upTo, kinds }: Result): void {
  const lines = Object.entries(kinds).flatMap(([kind, keys]) =>
    keys.map((key) => JSON.stringify({ kind, key: shown(key), base64: toBase64(key) })),
  );
  download(`${lines.join("\n")}\n`, `changes-${after}-${upTo}.jsonl`);
}
