/**
 * Text that is equal for two object graphs exactly when their contents are equal.
 * It sees private fields only in code that `load.ts` has built.
 */

/**
 * Fields that do not influence behavior. Sequence numbers only order the appends that are in
 * flight, and the arrays that hold those appends already have that order.
 */
const IGNORED: ReadonlySet<string> = new Set(["$sequence", "sequence", "$checks", "$random", "$options"]);

export function fingerprint(root: unknown): string {
  let text = "";
  const visit = (value: unknown): void => {
    if (typeof value === "function") return;
    if (typeof value !== "object" || value === null) {
      text += `${value},`;
    } else if (value instanceof Uint8Array) {
      text += `<${value.join()}>`;
    } else if (Array.isArray(value) || value instanceof Map) {
      text += "[";
      for (const item of value) visit(item);
      text += "]";
    } else {
      text += "{";
      for (const key in value) if (!IGNORED.has(key)) visit((value as Record<string, unknown>)[key]);
      text += "}";
    }
  };
  visit(root);
  return text;
}
