/** The Storage page: database size and quota, steps to reclaim space, and usage by folder. */

import { useState } from "preact/hooks";
import { count, size } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { StorageResponse, Usage } from "../contract.ts";
import { about } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { useFullPage } from "../member/full-pages.ts";
import { go } from "../member/route.ts";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { useOwnPrefix } from "../parts/own-folders.tsx";
import { Steps } from "./steps.tsx";
import { Summary } from "./summary.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 10_000;

export function StoragePage() {
  const { prefix, wanted, chooser } = useOwnPrefix();
  const [pages, setPages] = useState<readonly string[]>([]);
  const from = pages.at(-1);
  const storage = useFullPage(
    "storage",
    { prefix: toBase64(prefix), limit: 100, ...(from === undefined ? {} : { from }) },
    { every: EVERY_MS, wanted },
  );
  const { value } = storage;
  const move = (next: ByteText): void => {
    setPages([]);
    go({ prefix: next });
  };
  return (
    <div class="page">
      <section class="panel padded" aria-label={texts.pages.storage}>
        {chooser}
        <ErrorMessage error={storage.error} at={storage.at} />
        {wanted && value === undefined && storage.error === undefined && <Loading />}
        {value !== undefined && <Summary storage={value} />}
      </section>
      <Steps oldVersions={prefix === "" ? value?.all.oldVersions : undefined} reload={storage.reload} />
      {value !== undefined && (
        <section class="panel padded" aria-label={texts.byFolder}>
          <h2>
            {prefix === "" ? (
              texts.byFolder
            ) : (
              <>
                <button type="button" class="link" onClick={() => move("")}>
                  {texts.byFolder}
                </button>{" "}
                <KeyName bytes={prefix} />
              </>
            )}
          </h2>
          <Folders storage={value} prefix={prefix} open={move} />
          {(value.next !== undefined || pages.length > 0) && (
            <p>
              <button type="button" disabled={pages.length === 0} onClick={() => setPages(pages.slice(0, -1))}>
                {texts.previous}
              </button>{" "}
              <button
                type="button"
                disabled={value.next === undefined}
                onClick={() => value.next !== undefined && setPages([...pages, value.next])}
              >
                {texts.next}
              </button>
            </p>
          )}
        </section>
      )}
    </div>
  );
}

interface FoldersProps {
  readonly storage: StorageResponse;
  readonly prefix: ByteText;
  readonly open: (prefix: ByteText) => void;
}

function Folders({ storage, prefix, open }: FoldersProps) {
  const largest = Math.max(1, ...storage.folders.map(({ bytes }) => bytes));
  const folders = [...storage.folders].sort((a, b) => b.bytes - a.bytes);
  return (
    <div class="scrolls">
      <table class="usage">
        <thead>
          <tr>
            <th scope="col">{texts.folder}</th>
            <th scope="col" class="number">
              {texts.pages.keys}
            </th>
            <th scope="col" class="number">
              {texts.keysAndValues}
            </th>
            <th scope="col">
              <span class="hidden">{texts.share}</span>
            </th>
            <th scope="col" class="number" title={texts.whatOldVersionsAre}>
              {texts.oldVersions}
            </th>
          </tr>
        </thead>
        <tbody>
          <tr>
            <th scope="row">{texts.total}</th>
            <Numbers usage={storage.all} />
          </tr>
          {folders.map((folder) => {
            const name = fromBase64(folder.prefix);
            return (
              <tr key={folder.prefix}>
                <th scope="row">
                  <button type="button" class="link name" onClick={() => open(name)}>
                    <KeyName bytes={name} below={prefix} />
                  </button>{" "}
                  <a href={addressOf({ page: "keys", prefix: name })} aria-label={texts.browseKeys(name)}>
                    →
                  </a>
                </th>
                <Numbers usage={folder} share={folder.bytes / largest} />
              </tr>
            );
          })}
        </tbody>
      </table>
      <p class="muted">{texts.usageSource(about.value?.member.name ?? "")}</p>
    </div>
  );
}

function Numbers({ usage, share }: { readonly usage: Usage; readonly share?: number }) {
  const isExact = usage.sampled >= usage.keys;
  return (
    <>
      <td class="number">{count(usage.keys)}</td>
      <td class="number">
        {isExact ? "" : texts.about}
        {size(usage.bytes)}
      </td>
      <td class="share">{share !== undefined && <span style={{ width: `${(share * 100).toFixed(1)}%` }} />}</td>
      <td class="number">{count(usage.oldVersions)}</td>
    </>
  );
}
