/** Displays a key with its escapes highlighted, so they are not mistaken for literal characters. */
import { type ByteText, shown } from "../bytes/byte-text.ts";
import { partsOf } from "../bytes/key-parts.ts";

const ESCAPE = /(\\(?:x[0-9a-f]{2}|u\{[0-9a-f]+\}|[nrt\\]))/;

/** The decoded parts of a key that `keyPath` has built. Renders nothing for other keys. */
export function KeyParts({ bytes, below = "" }: { readonly bytes: ByteText; readonly below?: ByteText }) {
  const parts = partsOf(bytes, bytes.startsWith(below) ? below.length : 0);
  return parts.length === 0 ? null : <span class="muted"> ({parts.join(", ")})</span>;
}

export function KeyName({ bytes, below = "" }: { readonly bytes: ByteText; readonly below?: ByteText }) {
  const text = shown(below !== "" && bytes.startsWith(below) && bytes !== below ? bytes.slice(below.length) : bytes);
  if (!text.includes("\\")) return <>{text}</>;
  return (
    <>
      {text.split(ESCAPE).map((piece, at) =>
        at % 2 === 1 ? (
          <i class="escape" key={at}>
            {piece}
          </i>
        ) : (
          piece
        ),
      )}
    </>
  );
}
