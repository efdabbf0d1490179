/** Displays a value as text, JSON, a Kubernetes object or hex, without modifying it. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { size } from "../bytes/amounts.ts";
import { type ByteText, toArray, toText } from "../bytes/byte-text.ts";
import { type Form, hexLines, prettyJson, recognise } from "../bytes/values.ts";
import { useYaml } from "../kubernetes/as-yaml.ts";
import type { StoredKey } from "../member/writes.ts";
import { download } from "../parts/download.ts";
import { Secret } from "../parts/secret.tsx";
import { texts } from "../texts.ts";

/** Longer values are initially truncated to this size. */
const FIRST_BYTES = 64 * 1024;

interface ValueViewProps {
  readonly found: StoredKey;
  /** The value as JSON, if the caller has decoded it as MessagePack. */
  readonly msgpack?: ByteText | undefined;
  /** Action buttons. */
  readonly children?: ComponentChildren;
}

export function ValueView({ found, msgpack, children }: ValueViewProps) {
  const { key, value } = found;
  const known = recognise(value);
  const [form, setForm] = useState<Form | undefined>(undefined);
  const [all, setAll] = useState(false);
  useEffect(() => {
    setForm(undefined);
    setAll(false);
  }, [key]);
  const yaml = useYaml(value);
  const plainForms = yaml === undefined ? [known.form] : formsOf(known.form === "yaml" && yaml === "" ? "hex" : known.form, value);
  // Bytes that are both text and MessagePack open as text.
  const forms =
    msgpack === undefined ? plainForms : plainForms.toSpliced(toText(value) === undefined ? 0 : plainForms.length, 0, "msgpack");
  const chosen = form !== undefined && forms.includes(form) ? form : (forms[0] as Form);
  const whole = chosen === "yaml" ? (yaml ?? "") : chosen === "msgpack" ? (msgpack ?? "") : value;
  const isCut = !all && whole.length > FIRST_BYTES;
  const part = isCut ? whole.slice(0, FIRST_BYTES) : whole;
  return (
    <section class="value" aria-label={texts.value}>
      <div class="tools">
        <fieldset class="choice">
          <legend class="hidden">{texts.showAs}</legend>
          {forms.map((name) => (
            <button type="button" key={name} aria-pressed={name === chosen} onClick={() => setForm(name)}>
              {texts.forms[name]}
            </button>
          ))}
        </fieldset>
        <span class="space" />
        {children}
        <button type="button" onClick={() => save(found)}>
          {texts.download}
        </button>
      </div>
      {known.readOnlyReason !== undefined && children !== undefined && (
        <p class="muted">
          {known.name}. {known.readOnlyReason}
        </p>
      )}
      {value === "" ? (
        <p class="muted">{texts.emptyValue}</p>
      ) : (
        <Secret of={key}>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: must be keyboard-scrollable. */}
          <pre tabIndex={0} class={chosen === "hex" ? "hex" : undefined}>
            {chosen === "hex" ? hexLines(part) : <Text bytes={part} isJson={(chosen === "json" || chosen === "msgpack") && !isCut} />}
          </pre>
          {isCut && (
            <p class="muted">
              {texts.firstPart(size(FIRST_BYTES), size(whole.length))}{" "}
              <button type="button" onClick={() => setAll(true)}>
                {texts.showAll}
              </button>
            </p>
          )}
        </Secret>
      )}
    </section>
  );
}

/** The formats that apply to the value, best first. */
function formsOf(known: Form, value: ByteText): readonly Form[] {
  if (known === "json") return ["json", "text", "hex"];
  if (known === "yaml") return ["yaml", "hex"];
  return toText(value) === undefined ? ["hex"] : known === "hex" ? ["hex", "text"] : ["text", "hex"];
}

function Text({ bytes, isJson }: { readonly bytes: ByteText; readonly isJson: boolean }) {
  // Drop a final character that the truncation split.
  const text = toText(bytes) ?? toText(bytes.replace(/[\xc0-\xff][\x80-\xbf]{0,3}$/, "")) ?? hexLines(bytes);
  if (!isJson || bytes.length > FIRST_BYTES) return <>{text}</>;
  return (
    <>
      {prettyJson(text).map((token, at) => (
        <span key={at} class={`json-${token.kind}`}>
          {token.text}
        </span>
      ))}
    </>
  );
}

function save({ key, value }: StoredKey): void {
  download(toArray(value), (key.split("/").at(-1) ?? "").replace(/[^\w.-]/g, "_") || "value");
}
