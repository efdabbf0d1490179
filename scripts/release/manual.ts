/**
 * Prints the man pages and shell completions of the three programs as JSON. They are generated from
 * the settings table and the command definitions, so they match `--help`.
 */
import type { Command, Tool } from "../../src/cli/cobra/command.ts";
import { localFlags, nameOf } from "../../src/cli/cobra/command-info.ts";
import { completionScript } from "../../src/cli/cobra/completion.ts";
import type { FlagSpec } from "../../src/cli/cobra/flags.ts";
import { ctlTool } from "../../src/cli/ctl/tool.ts";
import { settingLines } from "../../src/cli/help.ts";
import { gateway } from "../../src/cli/proxy/gateway-command.ts";
import { grpcProxy } from "../../src/cli/proxy/grpc-proxy-command.ts";
import { utlTool } from "../../src/cli/utl/tool.ts";
import { environmentVariableOf, SECTIONS, SETTING_NAMES, settingSpec } from "../../src/config/index.ts";

const [version = ""] = process.argv.slice(2);

/** For roff: a dash that stays one, and no line that is taken for a request. */
function plain(text: string): string {
  return text
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replace(/^([.'])/gm, "\\&$1");
}

function page(name: string, short: string, parts: readonly string[]): string {
  const head = [`.TH ${name.toUpperCase()} 1 "" "holdfast ${version}" "holdfast"`, ".SH NAME", `${name} \\- ${plain(short)}`];
  return `${[...head, ...parts].join("\n")}\n`;
}

function entry(head: string, text: string): string[] {
  return [".TP", `.B ${plain(head)}`, plain(text)];
}

function flagEntry({ name, short, kind, help, default: value }: FlagSpec): string[] {
  const shown = value === undefined || value === false || value === "" ? "" : ` Default: ${String(value)}.`;
  return entry(`${short === undefined ? "" : `-${short}, `}--${name}${kind === "bool" ? "" : ` ${kind}`}`, `${help}.${shown}`);
}

function commandParts<Context>(command: Command<Context>, path: readonly string[]): string[] {
  const own = [...path, nameOf(command)];
  const parts: string[] = [];
  if (command.run !== undefined) {
    const flags = localFlags(command).filter(({ name }) => name !== "help");
    parts.push(
      `.SS ${plain([...path, command.use].join(" "))}`,
      plain((command.long ?? command.short).trim()),
      ...flags.flatMap(flagEntry),
    );
  }
  return [...parts, ...(command.commands ?? []).flatMap((one) => commandParts(one, own))];
}

function toolPage<Context>(tool: Tool<Context>, instead: string): string {
  return page(tool.use, tool.short.replace(/\.$/, ""), [
    ...[".SH SYNOPSIS", `.B ${tool.use}`, "[flags] command [arguments]"],
    ...[".SH DESCRIPTION", plain(`Commands, flags and answers are those of ${instead}.`)],
    ...[".SH GLOBAL FLAGS", ...(tool.persistentFlags ?? []).flatMap(flagEntry)],
    ...[".SH COMMANDS", ...(tool.commands ?? []).flatMap((command) => commandParts(command, [tool.use]))],
    ...[".SH SEE ALSO", ".BR holdfast (1)"],
  ]);
}

const short = "key-value store with the API, the flags and the tools of etcd";

const serverPage = page("holdfast", short, [
  ...[".SH SYNOPSIS", ".B holdfast", "[flags]", ".br", ".B holdfast", "cluster | join | gateway | grpc\\-proxy ..."],
  ...[
    ".SH DESCRIPTION",
    plain("Starts a server. Each flag can also be set by its variable, as in /etc/default/holdfast; giving both is an error."),
  ],
  ...SECTIONS.flatMap((section) => [
    `.SH ${section.toUpperCase()}`,
    ...SETTING_NAMES.filter((name) => settingSpec(name).section === section).flatMap((name) => {
      const [head = "", ...lines] = settingLines(name).map((line) => line.trim());
      return entry(head, [...lines, `Variable: ${environmentVariableOf(name)}.`].join("\n"));
    }),
  ]),
  ...[".SH FILES", ...entry("/etc/default/holdfast", "Settings of the service."), ...entry("/var/lib/holdfast", "Data of the service.")],
  ...[".SH SEE ALSO", ".BR holdfastctl (1),", ".BR holdfastutl (1)"],
]);

const flags = SETTING_NAMES.map((name): FlagSpec => ({ name, kind: "string", help: settingSpec(name).help }));
const server: Tool<never> = {
  use: "holdfast",
  short,
  flags: [...flags, { name: "config-file", kind: "string", help: "" }, { name: "version", kind: "bool", help: "" }],
  commands: [
    { use: "cluster", short: "" },
    { use: "join", short: "" },
    gateway as unknown as Command<never>,
    grpcProxy as unknown as Command<never>,
  ],
};

function made<Context>(tool: Tool<Context>, manual: string): Readonly<Record<string, string>> {
  return { name: tool.use, manual, bash: completionScript("bash", tool), zsh: completionScript("zsh-function", tool) };
}

process.stdout.write(
  JSON.stringify([made(server, serverPage), made(ctlTool, toolPage(ctlTool, "etcdctl")), made(utlTool, toolPage(utlTool, "etcdutl"))]),
);
