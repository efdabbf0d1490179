import { formatDurationMs } from "../base/text/go-duration.ts";
import { describeFeatureGates, environmentVariableOf, SECTIONS, SETTING_NAMES, type SettingName, settingSpec } from "../config/index.ts";

/** The text of `--help`: every flag by section, with its default. */
export function helpText(): string {
  const sections = SECTIONS.map((section) => {
    const lines = SETTING_NAMES.filter((name) => settingSpec(name).section === section).flatMap(settingLines);
    return [`${section}:`, ...lines, ""];
  });
  return [
    "Usage:",
    "",
    "  holdfast [flags]",
    "    Start a server.",
    "  holdfast --config-file PATH",
    "    Start a server from a YAML or JSON file whose keys are the flags' names. Other flags and variables are then ignored, except for the cluster secret.",
    "  holdfast cluster [--size 1|3|5|7] [--fresh] [flags]",
    "    Start a local cluster for development. --fresh deletes its data first.",
    "  holdfast join URL[,URL...] [flags]",
    "    Start a server that bootstraps or joins a cluster automatically, for containers. See its --help.",
    "  holdfast gateway start [flags]",
    "    Start a TCP proxy in front of a cluster. See its --help for flags.",
    "  holdfast grpc-proxy start [flags]",
    "    Start a gRPC proxy in front of a cluster, which coalesces watches and keep-alives. See its --help for flags.",
    "  holdfast --version",
    "    Show the version.",
    "  holdfast -h | --help",
    "    Show this text.",
    "",
    `Every flag can also be set by an environment variable: --data-dir by ${environmentVariableOf("data-dir")}. Giving both is an error.`,
    "",
    ...sections.flat(),
  ].join("\n");
}

/** The flag with its default, and what it does. */
export function settingLines(name: SettingName): string[] {
  const spec = settingSpec(name);
  const lines = [`  --${name} '${spec.shown ?? defaultText(name)}'`, `    ${spec.help}`];
  if (spec.kind === "choice") lines.push(`    One of: ${spec.choices.join(", ")}.`);
  if (spec.kind === "gates") lines.push(...describeFeatureGates().map((line) => `    ${line}`));
  if (spec.noEffect !== undefined) lines.push(`    Accepted without effect: ${spec.noEffect}.`);
  return lines;
}

function defaultText(name: SettingName): string {
  const spec = settingSpec(name);
  switch (spec.kind) {
    case "list":
    case "urls":
    case "origins":
      return spec.default.join(",");
    case "duration":
      return formatDurationMs(spec.default);
    case "gates":
      return "";
    default:
      return String(spec.default);
  }
}
