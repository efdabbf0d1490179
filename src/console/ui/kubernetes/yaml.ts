/** Writes YAML in the style of the Kubernetes tools: sorted keys and unindented lists. */
import { type ScalarTag, stringify } from "yaml";

/** A string, a raw literal (number, boolean or JSON), a list or a map. */
export type Value = string | { readonly raw: string } | readonly Value[] | ReadonlyMap<string, Value>;

const RAW: ScalarTag = {
  tag: "raw",
  default: true,
  identify: (value) => typeof value === "object" && value !== null && "raw" in value,
  resolve: (raw) => ({ raw }),
  stringify: ({ value }) => (value as { readonly raw: string }).raw,
};

export function toYaml(fields: ReadonlyMap<string, Value>): string {
  // Kubernetes reads YAML 1.1, where `yes` and `on` need quotes.
  return stringify(fields, {
    customTags: [RAW],
    compat: "yaml-1.1",
    sortMapEntries: true,
    indentSeq: false,
    lineWidth: 0,
    singleQuote: false,
  });
}
