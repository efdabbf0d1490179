/**
 * Each setting of the released server, with a value that it took: as a flag, a variable, and in the
 * configuration file.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Run from "../../../src/cli/run.ts";
import type * as Embed from "../../../src/config/index.ts";
import type { ReleasedSetting, ReleasedSettings } from "../surface/released.ts";
import { FILE, type Given, runServerCommand } from "../surface/server-command.ts";

type SettingSpec = ReturnType<typeof Embed.settingSpec>;
type Values = Readonly<Record<string, string>>;

const AUTO: Values = { "backup-restore": "auto", "backup-url": "file:///backup" };

/**
 * Where any word of the kind would not do, and what has to go with it. The first is the setting's
 * own.
 */
const VALUES: Readonly<Record<string, Values>> = {
  "listen-client-urls": { "listen-client-urls": "http://127.0.0.1:1234", "advertise-client-urls": "http://127.0.0.1:1234" },
  "initial-cluster": { "initial-cluster": "default=http://localhost:2380,b=http://127.0.0.1:1" },
  "discovery-token": { "discovery-token": "t", "discovery-endpoints": "127.0.0.1:1" },
  "discovery-endpoints": { "discovery-endpoints": "127.0.0.1:1", "discovery-token": "t" },
  "auto-compaction-retention": { "auto-compaction-retention": "3h" },
  "auto-compaction-mode": { "auto-compaction-mode": "revision" },
  "cert-file": { "cert-file": "some.pem", "key-file": "other.pem" },
  "key-file": { "key-file": "some.pem", "cert-file": "other.pem" },
  "cipher-suites": { "cipher-suites": "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256" },
  cors: { cors: "http://127.0.0.1:1234" },
  "tls-min-version": { "tls-min-version": "TLS1.3" },
  "tls-max-version": { "tls-max-version": "TLS1.3" },
  "auth-token": { "auth-token": "jwt,sign-method=HS256,priv-key=package.json" },
  "log-level": { "log-level": "warn" },
  "log-format": { "log-format": "console" },
  "enable-log-rotation": { "enable-log-rotation": "true", "log-outputs": "holdfast.log" },
  standby: { standby: "true", autopilot: "true", "initial-cluster": "b=http://127.0.0.1:1" },
  "backup-url": { "backup-url": "file:///backup" },
  "backup-recipient": {
    "backup-recipient": "age1kfcr3l544k6xthk0vqn3gpcd2657yrhx03kn9ry5amqyaqwwy9mqd8exht",
    "backup-url": "file:///backup",
  },
  "backup-restore": AUTO,
  "backup-record-url": { "backup-record-url": "file:///record", ...AUTO },
  "backup-adopt": { "backup-adopt": "cluster-0123abcd", ...AUTO },
  failover: { failover: "true", ...AUTO },
  "failover-lease": { "failover-lease": "45s" },
  "memory-limit-bytes": { "memory-limit-bytes": "1073741824" },
  "allow-plaintext": { "allow-plaintext": "all", "auto-tls": "true", "peer-auto-tls": "true" },
  // Only what they are without being set.
  logger: { logger: "zap" },
  "memory-mlock": { "memory-mlock": "false" },
  "socket-reuse-port": { "socket-reuse-port": "false" },
  "discovery-fallback": { "discovery-fallback": "exit" },
  // Certificates are looked into at once.
  "cluster-secret-file": { "cluster-secret-file": "" },
  "peer-cert-file": { "peer-cert-file": "" },
  "peer-key-file": { "peer-key-file": "" },
  "peer-trusted-ca-file": { "peer-trusted-ca-file": "" },
};

export async function makeServerSettings(checkout: string): Promise<ReleasedSettings> {
  const module = <T>(path: string): Promise<T> => import(pathToFileURL(join(checkout, path)).href) as Promise<T>;
  const { runCli } = await module<typeof Run>("src/cli/run.ts");
  const embed = await module<typeof Embed>("src/config/index.ts");
  const help = (await runServerCommand(runCli, { words: ["--help"] })).said;
  const settings: ReleasedSetting[] = [];
  for (const name of embed.SETTING_NAMES) {
    // The server rejects this one as a flag. `secret.test.ts` checks its variable.
    if (name === "cluster-secret") continue;
    const spec = embed.settingSpec(name);
    const values = VALUES[name] ?? { [name]: sampleOf(spec) };
    const key = name === "logger" ? "loggerKind" : name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
    const take = async (given: Given): Promise<unknown> => {
      const { config, said } = await runServerCommand(runCli, given);
      if (config === undefined || !(key in config)) throw new Error(`${name} is not taken from ${JSON.stringify(given)}: ${said}`);
      return config[key];
    };
    const words = Object.entries(values).map(([flag, value]) => `--${flag}=${value}`);
    const value = await take({ words });
    const text = fileOf(values, embed);
    const file = text === undefined ? {} : { file: { text, value: await take({ file: text, words: ["--config-file", FILE] }) } };
    const shownDefault = new RegExp(`^  --${name} '(.*)'$`, "m").exec(help)?.[1];
    if (shownDefault === undefined) throw new Error(`--help does not name ${name}`);
    settings.push({ flag: name, shownDefault, key, value, words, ...file });
  }
  return { settings, formerFlags: await formerFlags(checkout, runCli) };
}

function sampleOf(spec: SettingSpec): string {
  switch (spec.kind) {
    case "choice":
      return spec.choices.find((choice) => choice !== spec.default) as string;
    case "list":
      return "one,two";
    case "urls":
    case "origins":
      return "http://127.0.0.1:1234";
    case "switch":
      return String(!spec.default);
    case "integer":
      return String(spec.default < 2 ** 32 - 1 ? spec.default + 1 : 7);
    case "duration":
      return "7s";
    case "gates":
      return "LeaseCheckpoint=true";
    case "text":
      return "other";
    case "file":
      return "some.pem";
    default:
      return spec satisfies never;
  }
}

/** As JSON, which is YAML, too. */
function fileOf(values: Values, embed: typeof Embed): string | undefined {
  const root: Record<string, unknown> = {};
  for (const [flag, text] of Object.entries(values)) {
    const spec = embed.settingSpec(flag as Embed.SettingName);
    if (spec.file === "none") return undefined;
    const [group, key] = spec.file ?? ["", flag];
    let at = root;
    for (const part of group === "" ? [] : group.split(".")) {
      at[part] ??= {};
      at = at[part] as Record<string, unknown>;
    }
    at[key] = fileValue(flag, spec, text);
  }
  return JSON.stringify(root);
}

function fileValue(flag: string, spec: SettingSpec, text: string): unknown {
  if (spec.kind === "switch") return text === "true";
  if (spec.kind === "integer") return Number(text);
  if (spec.kind === "duration") return Number(text.replace("s", "")) * 1e9;
  // In etcd's file, this one list is text.
  if (spec.kind === "list" && flag !== "host-whitelist") return text.split(",");
  return text;
}

/** They are in no table that one could ask. */
async function formerFlags(checkout: string, run: typeof Run.runCli): Promise<string[]> {
  const source = readFileSync(join(checkout, "src/cli/flags.ts"), "utf8");
  const listed = (start: string): string[] => {
    const block = source.slice(source.indexOf(start));
    return [
      ...(block
        .slice(0, block.indexOf("\n}") + 1 || block.length)
        .split(/^\]|^\}/m, 1)[0]
        ?.matchAll(/^ {2}"([\w.-]+)"/gm) ?? []),
    ].map(([, name]) => name as string);
  };
  const names = [
    ...listed("const FORGOTTEN"),
    ...[...listed("const PROMOTED"), ...listed("const GATED")].map((name) => `experimental-${name}`),
  ];
  const taken: string[] = [];
  for (const name of names) {
    for (const value of ["", "=false", "=7", "=7s", "=a"]) {
      const word = `--${name}${value}`;
      if ((await runServerCommand(run, { words: [word] })).config === undefined) continue;
      taken.push(word);
      break;
    }
  }
  if (taken.length !== names.length) throw new Error(`not all of ${names.join(" ")} are taken: ${taken.join(" ")}`);
  return taken;
}
