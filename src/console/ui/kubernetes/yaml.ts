/**
 * Writes YAML in the style of the Kubernetes tools: sorted keys, unindented lists, and block
 * scalars for multi-line strings.
 */

/** A string, a raw literal (number, boolean or JSON), a list or a map. */
export type Value = string | { readonly raw: string } | readonly Value[] | ReadonlyMap<string, Value>;

/** Matches strings that need no quotes and cannot be parsed as another type. */
const PLAIN = /^(?!(?:true|false|yes|no|on|off|null|y|n)$)[a-z_/][\w./$@+,=()%-]*(?:[ :][\w./$@+,=()%-]+)*$/i;
/** Matches strings that would not survive a round trip through a block scalar. */
const UNFIT_FOR_BLOCK = /^\s|[^\P{C}\n\t]|[ \t]$/mu;

export function toYaml(fields: ReadonlyMap<string, Value>, indent = ""): string {
  return [...fields]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${indent}${PLAIN.test(name) ? name : JSON.stringify(name)}:${afterColon(value, indent)}`)
    .join("");
}

/** Renders what follows the colon, including the final newline. */
function afterColon(value: Value, indent: string): string {
  if (typeof value === "string") return ` ${text(value, `${indent}  `)}\n`;
  if (value instanceof Map) return value.size === 0 ? " {}\n" : `\n${toYaml(value, `${indent}  `)}`;
  if (isList(value)) return value.length === 0 ? " []\n" : `\n${value.map((one) => item(one, indent)).join("")}`;
  return ` ${(value as { readonly raw: string }).raw}\n`;
}

function item(value: Value, indent: string): string {
  if (value instanceof Map && value.size > 0) return `${indent}- ${toYaml(value, `${indent}  `).slice(indent.length + 2)}`;
  return `${indent}-${afterColon(value, `${indent}  `)}`;
}

function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

function text(value: string, indent: string): string {
  if (PLAIN.test(value)) return value;
  if (!value.includes("\n") || value.trim() === "" || UNFIT_FOR_BLOCK.test(value)) return JSON.stringify(value);
  const end = value.endsWith("\n\n") ? "+" : value.endsWith("\n") ? "" : "-";
  const lines = value.replace(/\n$/, "").split("\n");
  return `|${end}\n${lines.map((line) => (line === "" ? "" : indent + line)).join("\n")}`;
}
