/** Converts Kubernetes objects to YAML. The schema table is loaded on first use. */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, fromText } from "../bytes/byte-text.ts";
import { KUBERNETES } from "../bytes/values.ts";

/** Returns the object as YAML, or "" for other values, unknown kinds and corrupt objects. */
export async function asYaml(bytes: ByteText): Promise<ByteText> {
  if (!bytes.startsWith(KUBERNETES)) return "";
  const { readObject } = await import("./object.ts");
  try {
    return fromText(readObject(bytes) ?? "");
  } catch {
    return "";
  }
}

/** Undefined while loading. */
export function useYaml(bytes: ByteText): ByteText | undefined {
  const [known, setKnown] = useState<{ readonly of: ByteText; readonly yaml: ByteText } | undefined>(undefined);
  useEffect(() => {
    let current = true;
    void asYaml(bytes).then((yaml) => current && setKnown({ of: bytes, yaml }));
    return () => {
      current = false;
    };
  }, [bytes]);
  if (!bytes.startsWith(KUBERNETES)) return "";
  return known?.of === bytes ? known.yaml : undefined;
}
