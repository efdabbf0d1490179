/** The Keys page (the start page): folder tree, key list and details of the open key. */
import { useEffect, useRef, useState } from "preact/hooks";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { written } from "../member/calls.ts";
import { allBelow, may, mayWriteSome } from "../member/permissions.ts";
import { useResponse } from "../member/polling.ts";
import { go, past, route } from "../member/route.ts";
import { Loading } from "../parts/error-message.tsx";
import { KeyLinks } from "../parts/key-links.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { useKeys } from "../parts/shortcuts.ts";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { DeleteFolder } from "./delete-folder.tsx";
import { DeletedKeys } from "./deleted-keys.tsx";
import { KeyView } from "./key-view.tsx";
import { KeyList } from "./list.tsx";
import { NewKey } from "./new-key.tsx";
import { Overview } from "./overview.tsx";
import { type OwnRanges, useOwnRanges } from "./own-ranges.ts";
import { RangeKeys } from "./range-keys.tsx";
import { FolderTree, SEPARATORS, separateBy, separator, useTopFolders } from "./tree.tsx";
import { Welcome } from "./welcome.tsx";

export function KeysPage() {
  const own = useOwnRanges();
  const { prefix, key } = route.value;
  const limits = own === "all" ? undefined : own;
  const isOutside = limits !== undefined && !may("READ", allBelow(prefix));
  const first = limits?.folders.find((folder) => key?.startsWith(folder)) ?? limits?.folders[0];
  useEffect(() => {
    if (isOutside && first !== undefined) go({ prefix: first }, { replace: true });
  }, [isOutside, first]);
  if (own === undefined || (isOutside && first !== undefined)) return <Loading />;
  if (isOutside) return <FewKeys limits={limits} />;
  return <Keys limits={limits} />;
}

/** For a user who can read keys or ranges, but no prefix. */
function FewKeys({ limits }: { readonly limits: OwnRanges }) {
  const { key } = route.value;
  return (
    <div class={key === undefined ? "two-panels" : "two-panels opened"}>
      <section class="panel padded">
        {limits.keys.length + limits.others.length === 0 ? <p>{texts.noReadableKeys}</p> : <OtherKeys limits={limits} />}
      </section>
      <div class="panel detail">
        {key !== undefined && <KeyView key={toBase64(key)} bytes={key} generation={Number(about.value?.revision)} />}
      </div>
    </div>
  );
}

/** The keys that a restricted user can read outside of folders. */
function OtherKeys({ limits: { keys, others } }: { readonly limits: OwnRanges }) {
  return (
    <>
      {keys.length > 0 && <KeyLinks keys={keys} at={past.value} />}
      {others.map(({ from, end }) => (
        <RangeKeys key={`${from} ${end}`} from={toBase64(from)} end={toBase64(end)} />
      ))}
    </>
  );
}

/** Changes when the polled revision does, or this page writes. It is constant unless `isLive`. */
function useGeneration(isLive: boolean): number {
  const generation = useRef(0);
  if (isLive) generation.current = Number(about.value?.revision ?? 0) + written.value;
  return generation.current;
}

function Keys({ limits }: { readonly limits: OwnRanges | undefined }) {
  const { prefix, key, view } = route.value;
  const isNow = past.value === undefined;
  const [isLive, setLive] = useState(true);
  const generation = useGeneration(isNow && isLive);
  const [task, setTask] = useState<"new" | "delete" | undefined>(undefined);
  const mayCreate = allowWriting.value && mayWriteSome(allBelow(prefix));
  const top = useTopFolders(generation, limits === undefined);
  const create = (): void => whenUnlocked(() => setTask("new"));
  useKeys({ n: () => mayCreate && create(), l: () => setLive((last) => !last) });

  if (isNow && top.value?.count === 0 && key === undefined && view === undefined) return <Welcome />;
  return (
    <div class={key === undefined && view === undefined ? "keys-page" : "keys-page opened"}>
      <nav class="panel folders" aria-label={texts.folders}>
        <FolderTree generation={generation} top={top} starts={limits?.folders} />
        {limits !== undefined && <OtherKeys limits={limits} />}
        <label class="separator">
          {texts.separator}
          <select value={separator.value} onChange={(event) => separateBy(event.currentTarget.value)}>
            {SEPARATORS.map((text) => (
              <option key={text} value={text}>
                {text === "" ? texts.noSeparator : text}
              </option>
            ))}
          </select>
        </label>
      </nav>
      <section class="panel list" aria-label={texts.keysBelow(prefix)}>
        <div class="tools">
          <Path prefix={prefix} />
          <span class="tools at-end">
            {isNow && (
              <button type="button" aria-pressed={isLive} onClick={() => setLive(!isLive)} title={texts.liveLong}>
                <span class={isLive ? "pulse" : "pulse off"} aria-hidden="true" /> {texts.live}
              </button>
            )}
            <button
              type="button"
              aria-pressed={view === "bin"}
              onClick={() => go({ view: view === "bin" ? undefined : "bin", key: undefined })}
            >
              {texts.bin}
            </button>
            {mayCreate && (
              <>
                {prefix !== "" && may("WRITE", allBelow(prefix)) && (
                  <button type="button" onClick={() => whenUnlocked(() => setTask("delete"))}>
                    {texts.deleteFolder}
                  </button>
                )}
                <button type="button" class="main" onClick={create}>
                  {texts.newKey}
                </button>
              </>
            )}
          </span>
        </div>
        <RecordsLink prefix={prefix} />
        <KeyList prefix={prefix} chosen={key} generation={generation} />
      </section>
      <div class="panel detail">
        {key !== undefined ? (
          <KeyView key={toBase64(key)} bytes={key} generation={generation} />
        ) : view === "bin" ? (
          <DeletedKeys key={toBase64(prefix)} prefix={prefix} generation={generation} />
        ) : (
          <Overview prefix={prefix} generation={generation} top={top} />
        )}
      </div>
      {task === "new" && <NewKey prefix={prefix} close={() => setTask(undefined)} />}
      {task === "delete" && <DeleteFolder prefix={prefix} close={() => setTask(undefined)} />}
    </div>
  );
}

/** A collection's index keys sort before its records, and would hide them. */
function RecordsLink({ prefix }: { readonly prefix: ByteText }) {
  const { value } = useResponse("keys", { prefix: toBase64(`${prefix}indexes/`), limit: 1 }, { wanted: prefix.endsWith("/") });
  const first = value?.keys[0];
  if (first?.size !== 0 || !/\/indexes\/[\w-]+\.\d/.test(fromBase64(first.key))) return null;
  return (
    <div class="tools">
      {texts.isCollection} <a href={addressOf({ page: "keys", prefix: `${prefix}records/`, at: past.value })}>{texts.showRecords}</a>
    </div>
  );
}

/** Breadcrumbs for the open folder. */
function Path({ prefix }: { readonly prefix: ByteText }) {
  const parts = separator.value === "" ? [prefix] : prefix.split(separator.value).slice(0, -1);
  let below = "";
  const steps = parts.map((part) => {
    below += part + separator.value;
    return { below, part: part + separator.value };
  });
  return (
    <span class="path">
      <button type="button" class="link" onClick={() => go({ prefix: "", key: undefined, view: undefined })}>
        {texts.everything}
      </button>
      {steps.map((step) => (
        <button
          type="button"
          key={toBase64(step.below)}
          class="link"
          onClick={() => go({ prefix: step.below, key: undefined, view: undefined })}
        >
          <KeyName bytes={step.part} />
        </button>
      ))}
    </span>
  );
}
