/** Hides everything that shows a key's value, if the key's name suggests a secret. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { ByteText } from "../bytes/byte-text.ts";
import { isSecret } from "../bytes/values.ts";
import { texts } from "../texts.ts";

export function Secret({ of: key, children }: { readonly of: ByteText; readonly children: ComponentChildren }) {
  const [revealed, setRevealed] = useState<ByteText | undefined>(undefined);
  if (!isSecret(key) || revealed === key) return <>{children}</>;
  return (
    <p>
      {texts.secretHidden}{" "}
      <button type="button" onClick={() => setRevealed(key)}>
        {texts.reveal}
      </button>
    </p>
  );
}
