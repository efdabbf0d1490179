/**
 * Summarizes a folder's keys and recent changes. At the top level it also introduces holdfast to
 * new users.
 */
import { count, moment } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import { about, memberNow } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { useFullPage } from "../member/full-pages.ts";
import { type Fresh, useResponse } from "../member/polling.ts";
import { go, past } from "../member/route.ts";
import { clientUrl, commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { texts } from "../texts.ts";

const NEWEST = 12;

interface OverviewProps {
  readonly prefix: ByteText;
  /** A change to this value reloads the counts and the changes. */
  readonly generation: number;
  /** The top-level tree response, which has the total key count. */
  readonly top: Fresh<{ readonly count: number }>;
}

export function Overview({ prefix, generation, top }: OverviewProps) {
  const url = clientUrl();
  const at = past.value;
  const range = { prefix: toBase64(prefix) };
  const isTop = prefix === "" && top.value !== undefined;
  const own = useResponse(
    "keys",
    { ...range, limit: 1, ...(at === undefined ? {} : { revision: at }) },
    { changed: generation, wanted: prefix !== "" },
  );
  const keys = isTop ? top : own;
  const changes = useFullPage(
    "changes",
    { ...range, limit: NEWEST, previousSizes: false, ...(at === undefined ? {} : { upTo: at }) },
    { changed: generation },
  );
  const groups = changes.value?.groups ?? [];
  const rows = groups.flatMap((group) => group.changes.map((change) => ({ ...change, time: change.time ?? group.time }))).slice(0, NEWEST);
  return (
    <section class="overview" aria-label={texts.overview}>
      <h2>{prefix === "" ? texts.thisStore : <KeyName bytes={prefix} />}</h2>
      {prefix === "" && <p>{texts.whatAStoreIs}</p>}
      <ErrorMessage error={keys.error} at={keys.at} />
      <dl class="figures">
        <div>
          <dt>{texts.keysNow(at !== undefined)}</dt>
          <dd>{keys.value === undefined ? "…" : count(keys.value.count)}</dd>
        </div>
        {prefix === "" && about.value !== undefined && (
          <>
            <div>
              <dt title={texts.whatARevisionIs}>{texts.revision}</dt>
              <dd>{count(at ?? about.value.revision)}</dd>
            </div>
            <div>
              <dt title={texts.whatHistoryIs}>{texts.oldestRevision}</dt>
              <dd>{count(Math.max(1, Number(about.value.compactRevision)))}</dd>
            </div>
          </>
        )}
      </dl>
      <h3>{texts.latestChanges}</h3>
      <ListState of={changes} count={rows.length} empty={texts.noChanges} />
      <table class="latest">
        <tbody>
          {rows.map((change) => (
            <tr key={`${change.modRevision} ${change.key}`}>
              <td class={change.type === "put" ? "added" : "removed"} title={change.type === "put" ? texts.wasWritten : texts.wasDeleted}>
                <span aria-hidden="true">{change.type === "put" ? "●" : "✕"}</span>
                <span class="hidden">{change.type === "put" ? texts.wasWritten : texts.wasDeleted}</span>
              </td>
              <td>
                <button type="button" class="link" onClick={() => go({ key: fromBase64(change.key), view: undefined })}>
                  <KeyName bytes={fromBase64(change.key)} below={prefix} />
                </button>
              </td>
              <td class="muted number">
                {change.time === undefined ? texts.atRevision(change.modRevision) : moment(change.time, memberNow.value)}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {rows.length > 0 && (
        <p>
          <a href={addressOf({ page: "changes", prefix, at })}>{texts.allChanges}</a>
        </p>
      )}
      <h3>{texts.commandLine}</h3>
      <Copyable text={commands.list(prefix, at)} />
      <Copyable text={commands.watch(prefix)} />
      {prefix === "" && url !== undefined && <p class="muted">{texts.anyClient(url)}</p>}
    </section>
  );
}
