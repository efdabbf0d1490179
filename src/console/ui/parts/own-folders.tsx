/** Keeps a page that shows one prefix within the folders that a restricted user can read. */
import type { ComponentChildren } from "preact";
import type { ByteText } from "../bytes/byte-text.ts";
import { useOwnRanges } from "../keys/own-ranges.ts";
import { go, route } from "../member/route.ts";
import { texts } from "../texts.ts";
import { KeyName } from "./key-name.tsx";

export interface OwnPrefix {
  /** The prefix of the address, or else the user's first folder. */
  readonly prefix: ByteText;
  /** False while the permissions load, and if the user can read no folder. */
  readonly wanted: boolean;
  /** Buttons for a restricted user's folders. */
  readonly chooser: ComponentChildren;
}

export function useOwnPrefix(): OwnPrefix {
  const own = useOwnRanges();
  if (own === undefined || own === "all") return { prefix: route.value.prefix, wanted: own === "all", chooser: null };
  const prefix = route.value.prefix || (own.folders[0] ?? "");
  const chooser = (
    <p class="tools">
      <span class="muted">{own.folders.length === 0 ? texts.noOwnFolders : texts.ownFolders}</span>
      {own.folders.map((folder) => (
        <button
          key={folder}
          type="button"
          aria-pressed={folder === prefix}
          onClick={() => go({ prefix: folder, key: undefined, view: undefined })}
        >
          <KeyName bytes={folder} />
        </button>
      ))}
    </p>
  );
  return { prefix, wanted: prefix !== "", chooser };
}
