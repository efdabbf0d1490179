/** A list of keys, each of which opens on the Keys page. */
import type { ByteText } from "../bytes/byte-text.ts";
import { addressOf } from "../member/address.ts";
import { KeyName } from "./key-name.tsx";

export function KeyLinks({ keys, at }: { readonly keys: readonly ByteText[]; readonly at?: string | undefined }) {
  return (
    <ul class="plain keys">
      {keys.map((key) => (
        <li key={key}>
          <a href={addressOf({ page: "keys", prefix: "", key, at })}>
            <KeyName bytes={key} />
          </a>
        </li>
      ))}
    </ul>
  );
}
