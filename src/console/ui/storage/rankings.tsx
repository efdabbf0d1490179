/** The folders and keys that take the most space, their history included. */
import { count, size } from "../bytes/amounts.ts";
import { type ByteText, fromBase64 } from "../bytes/byte-text.ts";
import type { StorageResponse, Usage } from "../contract.ts";
import { about } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { KeyName } from "../parts/key-name.tsx";
import { Table } from "../parts/table.tsx";
import { texts } from "./texts.ts";

const SIZES = [texts.size, texts.currentData, texts.history];
const NUMBERS = [...SIZES, texts.pages.keys];

export function bytesOf({ currentBytes, historyBytes }: Usage): number {
  return currentBytes + historyBytes;
}

export function Folders({ storage, prefix }: { readonly storage: StorageResponse; readonly prefix: ByteText }) {
  const { total, folders, folderCount, loose } = storage;
  const rows = [...folders, ...(bytesOf(loose) > 0 ? [loose] : [])].sort((a, b) => bytesOf(b) - bytesOf(a));
  const otherBytes = rows.reduce((left, row) => left - bytesOf(row), bytesOf(total));
  return (
    <section class="panel padded usage" aria-label={texts.byFolder}>
      <h2>
        {prefix === "" ? texts.byFolder : <a href="#/storage/">{texts.byFolder}</a>} {prefix !== "" && <KeyName bytes={prefix} />}
      </h2>
      <Table label={texts.byFolder} columns={[texts.folder, ...NUMBERS, texts.share]} numbers={NUMBERS}>
        <tr>
          <th scope="row">{texts.total}</th>
          <Sizes usage={total} />
          <td class="number">{count(total.keys)}</td>
          <td />
        </tr>
        {rows.map((row) => (
          <tr key={row.key}>
            <th scope="row">{row === loose ? texts.looseKeys : <FolderName name={fromBase64(row.key)} below={prefix} />}</th>
            <Sizes usage={row} />
            <td class="number">{count(row.keys)}</td>
            <td class="share">
              <span style={{ width: `${((bytesOf(row) / bytesOf(total)) * 100).toFixed(1)}%` }} />
            </td>
          </tr>
        ))}
      </Table>
      {folderCount > folders.length && <p class="muted">{texts.smallerFolders(folderCount - folders.length, size(otherBytes))}</p>}
      <p class="muted">{texts.usageSource(about.value?.member.name ?? "")}</p>
    </section>
  );
}

export function FolderName({ name, below = "" }: { readonly name: ByteText; readonly below?: ByteText }) {
  return (
    <>
      <a class="name" href={addressOf({ page: "storage", prefix: name })}>
        {name === "" ? texts.everything : <KeyName bytes={name} below={below} />}
      </a>
      &nbsp;
      <a href={addressOf({ page: "keys", prefix: name })} aria-label={texts.keysBelow(name)}>
        →
      </a>
    </>
  );
}

export function LargestKeys({ keys, prefix }: { readonly keys: readonly Usage[]; readonly prefix: ByteText }) {
  if (keys.length === 0) return null;
  return (
    <section class="panel padded usage" aria-label={texts.largestKeys}>
      <h2>{texts.largestKeys}</h2>
      <Table label={texts.largestKeys} columns={[texts.key, ...SIZES]} numbers={SIZES}>
        {keys.map((row) => {
          const key = fromBase64(row.key);
          return (
            <tr key={row.key}>
              <th scope="row">
                <a class="name" href={addressOf({ page: "keys", prefix: key.slice(0, key.lastIndexOf("/") + 1), key })}>
                  <KeyName bytes={key} below={key === prefix ? "" : prefix} />
                </a>{" "}
                {row.keys === 0 && <span class="muted">{texts.deletedKey}</span>}
              </th>
              <Sizes usage={row} />
            </tr>
          );
        })}
      </Table>
    </section>
  );
}

function Sizes({ usage }: { readonly usage: Usage }) {
  return (
    <>
      <td class="number">{size(bytesOf(usage))}</td>
      <td class="number">{size(usage.currentBytes)}</td>
      <td class="number">{size(usage.historyBytes)}</td>
    </>
  );
}
