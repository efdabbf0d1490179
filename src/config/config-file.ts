/**
 * etcd's configuration file: YAML (or JSON, which is a part of it) whose keys are the flags' names.
 * Durations have units or are integer nanoseconds, most lists are one string, TLS, discovery and
 * socket settings are nested. An unknown key is an error only if it resembles a safety setting. The
 * texts for wrong types are those of Go's JSON decoder, because operators search for them.
 */

import type * as Yaml from "yaml";
import { requirePackage } from "../base/system/require.ts";
import { parseDurationMs } from "../base/text/go-duration.ts";
import { ConfigError, type ConfigProblem, type EtcdConfig } from "./config.ts";
import { INTEGER_RANGES, ValueError } from "./go-values.ts";
import { successorOf } from "./old-names.ts";
import { removalOf } from "./removed-settings.ts";
import { safetySettingMeantBy } from "./safety-settings.ts";
import {
  DEFAULT_CLIENT_URL,
  DEFAULT_PEER_URL,
  keyOf,
  parseSetting,
  SETTING_NAMES,
  type SettingName,
  type SettingSpec,
  settingSpec,
} from "./settings.ts";

export interface ConfigFile {
  readonly config: EtcdConfig;
  /** Keys that mean nothing, which etcd ignores silently. */
  readonly unknownKeys: readonly string[];
  /** Keys of etcd before 3.7 that were taken for their successors. */
  readonly outdatedKeys: readonly { readonly key: string; readonly successor: string }[];
  /** Durations without a unit that are implausibly short as nanoseconds. */
  readonly shortDurations: readonly { readonly key: string; readonly advice: string }[];
}

/** A duration without a unit, until {@link resolveNanoseconds} has converted it. */
interface Nanoseconds {
  readonly nanoseconds: number;
}

/**
 * The nested groups, with the Go names that etcd's decoder errors use: the owning struct, the
 * prefix of the group's fields, and the group's type.
 */
const GROUPS: Readonly<Record<string, { readonly owner: string; readonly path: string; readonly type: string }>> = {
  "client-transport-security": { owner: "configYAML.configJSON", path: "securityConfig.configJSON", type: "embed.securityConfig" },
  "peer-transport-security": { owner: "configYAML.configJSON", path: "securityConfig.configJSON", type: "embed.securityConfig" },
  "discovery-config": { owner: "configYAML.Config", path: "DiscoveryConfig.Config", type: "v3discovery.DiscoveryConfig" },
  "discovery-config.client": { owner: "DiscoveryConfig.Config", path: "ConfigSpec.Config", type: "clientv3.ConfigSpec" },
  "discovery-config.client.secure": { owner: "ConfigSpec.Config", path: "SecureConfig.Config", type: "clientv3.SecureConfig" },
  "discovery-config.client.auth": { owner: "ConfigSpec.Config", path: "AuthConfig.Config", type: "clientv3.AuthConfig" },
  "socket-options": { owner: "configYAML.Config", path: "SocketOpts.Config", type: "transport.SocketOpts" },
};

/** Parts of a nested group that no flag stands for. */
const WITHOUT_FLAG: ReadonlySet<string> = new Set([
  "discovery-config.client.max-request-bytes",
  "discovery-config.client.max-recv-bytes",
  "discovery-config.client.secure.server-name",
  "discovery-config.client.auth.token",
]);

/**
 * Reads the text of a configuration file. Values are checked for their types only: give the result
 * to `resolveConfig`, which does the rest. Throws {@link ConfigError} with all problems.
 */
export function parseConfigFile(text: string): ConfigFile {
  const root = readYaml(text);
  if (root === null || root === undefined) return { config: {}, unknownKeys: [], outdatedKeys: [], shortDurations: [] };
  if (typeof root !== "object" || Array.isArray(root)) {
    throw fileError(`${UNMARSHAL}cannot unmarshal ${jsonType(root)} into Go value of type embed.configYAML`);
  }
  const problems: ConfigProblem[] = [];
  const unknownKeys: string[] = [];
  const old: [string, unknown][] = [];
  const values = new Map<SettingName, unknown>();
  for (const [key, value] of Object.entries(root)) {
    const group = Object.keys(GROUPS).find((name) => sameKey(name, key));
    if (group !== undefined) readGroup(group, value, values, problems, unknownKeys);
    else {
      const name = SETTING_NAMES.find((candidate) => settingSpec(candidate).file === undefined && sameKey(candidate, key));
      if (name === undefined) old.push([key, value]);
      else readValue(name, key, value, `configYAML.${ownerOf(name)}.${name}`, values, problems);
    }
  }
  const outdatedKeys = readOldKeys(old, values, problems, unknownKeys);
  problems.push(...unknownKeys.flatMap(misspelledSafetySetting));
  if (problems.length > 0) throw new ConfigError(problems);
  const shortDurations = resolveNanoseconds(values);
  return { config: withEtcdAdvertiseDefaults(toConfig(values)), unknownKeys, outdatedKeys, shortDurations };
}

function misspelledSafetySetting(key: string): ConfigProblem[] {
  const removal = removalOf(key);
  if (removal !== undefined) return [{ setting: key, message: removal }];
  const setting = safetySettingMeantBy(key);
  if (setting === undefined) return [];
  const { file } = settingSpec(setting);
  const place = typeof file === "object" ? `${file[1]} under ${file[0]}` : `${setting} at the top level`;
  return [{ setting, message: `unknown key ${JSON.stringify(key)} in the configuration file; write ${place}, or remove the key` }];
}

/** Reads keys of older etcd versions. If the file has both names, the current one wins. */
function readOldKeys(
  old: readonly (readonly [string, unknown])[],
  values: Map<SettingName, unknown>,
  problems: ConfigProblem[],
  unknownKeys: string[],
): { key: string; successor: string }[] {
  const outdated: { key: string; successor: string }[] = [];
  for (const [key, value] of old) {
    const successor = successorOf(key.toLowerCase());
    if (successor === undefined) {
      unknownKeys.push(key);
      continue;
    }
    if (value === null || value === undefined) continue;
    const { setting, gate, shown } = successor;
    if (gate !== undefined) {
      if (typeof value === "boolean") {
        const gates = values.get("feature-gates") as Readonly<Record<string, boolean>> | undefined;
        values.set("feature-gates", { [gate]: value, ...gates });
      } else
        problems.push({
          setting: "feature-gates",
          message: `${UNMARSHAL}cannot unmarshal ${jsonType(value)} into field ${key} of type bool`,
        });
    } else if (values.has(setting)) continue;
    else readValue(setting, key, value, `configYAML.${ownerOf(setting)}.${key}`, values, problems);
    outdated.push({ key, successor: shown });
  }
  return outdated;
}

/**
 * For an embedded member, the advertised URLs default to the listen URLs. Files and flags keep
 * etcd's defaults instead, because the IDs are derived from them.
 */
export function withEtcdAdvertiseDefaults(config: EtcdConfig): EtcdConfig {
  return {
    ...config,
    advertiseClientUrls: config.advertiseClientUrls ?? [DEFAULT_CLIENT_URL],
    initialAdvertisePeerUrls: config.initialAdvertisePeerUrls ?? [DEFAULT_PEER_URL],
  };
}

/** Turns values by flag name into the form that `resolveConfig` takes. */
export function toConfig(values: ReadonlyMap<SettingName, unknown>): EtcdConfig {
  return Object.fromEntries([...values].map(([name, value]) => [keyOf(name), value]));
}

const UNMARSHAL = "error unmarshaling JSON: while decoding JSON: json: ";

function readYaml(text: string): unknown {
  const { LineCounter, parseDocument } = requirePackage("yaml") as typeof Yaml;
  const lines = new LineCounter();
  // YAML 1.1 has more line breaks than the library knows.
  const document = parseDocument(text.replace(/\r\n?|[\u0085\u2028\u2029]/g, "\n"), {
    // etcd's parser knows yes, no, on, off and 010 as YAML 1.1 does, but neither dates nor base 60.
    version: "1.1",
    customTags: (tags) =>
      tags.filter(
        (tag) => typeof tag === "string" || (tag.tag !== "tag:yaml.org,2002:timestamp" && !("format" in tag && tag.format === "TIME")),
      ),
    uniqueKeys: false,
    prettyErrors: false,
    lineCounter: lines,
  });
  const [first] = document.errors;
  if (first !== undefined)
    throw fileError(`error converting YAML to JSON: yaml: line ${lines.linePos(first.pos[0]).line}: ${yamlText(first)}`);
  try {
    return document.toJS({ maxAliasCount: 100 }) as unknown;
  } catch (error) {
    // Unknown or too many aliases; the library has nothing else to complain about here.
    const unknown = /^Unresolved alias .*: (.*)$/.exec((error as Error).message)?.[1];
    throw fileError(
      `error converting YAML to JSON: yaml: ${unknown === undefined ? (error as Error).message : `unknown anchor '${unknown}' referenced`}`,
    );
  }
}

function yamlText(error: Yaml.YAMLError): string {
  switch (error.code) {
    case "TAB_AS_INDENT":
    case "BAD_SCALAR_START":
      return "found character that cannot start any token";
    case "BLOCK_AS_IMPLICIT_KEY":
      return "mapping values are not allowed in this context";
    default:
      if (error.message.includes("quote")) return "found unexpected end of stream";
      if (error.message.startsWith("Flow map")) return "did not find expected ',' or '}'";
      if (error.message.startsWith("Flow sequence")) return "did not find expected ',' or ']'";
      return error.message;
  }
}

function readGroup(
  group: string,
  value: unknown,
  values: Map<SettingName, unknown>,
  problems: ConfigProblem[],
  unknownKeys: string[],
): void {
  const { owner, path, type } = GROUPS[group] as (typeof GROUPS)[string];
  if (value === null) return;
  if (typeof value !== "object" || Array.isArray(value)) {
    problems.push({
      setting: group,
      message: `${UNMARSHAL}cannot unmarshal ${jsonType(value)} into Go struct field ${owner}.${group} of type ${type}`,
    });
    return;
  }
  for (const [key, part] of Object.entries(value)) {
    const name = SETTING_NAMES.find((candidate) => {
      const place = settingSpec(candidate).file;
      return typeof place === "object" && place[0] === group && sameKey(place[1], key);
    });
    if (name !== undefined) readValue(name, key, part, `${path}.${group}.${key.toLowerCase()}`, values, problems);
    else if (`${group}.${key}` in GROUPS) readGroup(`${group}.${key}`, part, values, problems, unknownKeys);
    else if (isSet(part) && WITHOUT_FLAG.has(`${group}.${key}`)) {
      problems.push({ setting: group, message: `${group} has ${key}, but holdfast has no such setting yet` });
    }
    // Client certificates are never checked against addresses, so that key is ignored.
    else if (group !== "client-transport-security" || !/^skip-client-san-verification$/i.test(key)) unknownKeys.push(`${group}.${key}`);
  }
}

function readValue(
  name: SettingName,
  key: string,
  value: unknown,
  field: string,
  values: Map<SettingName, unknown>,
  problems: ConfigProblem[],
): void {
  if (value === null || value === undefined) return; // As in Go: null leaves what was there.
  const spec = settingSpec(name);
  // YAML 1.1 reads an unquoted `on` or `off` as a boolean.
  if (spec.kind === "choice" && typeof value === "boolean" && spec.choices.includes(value ? "on" : "off")) {
    values.set(name, value ? "on" : "off");
    return;
  }
  const wrongType = mismatch(name, spec, value);
  if (wrongType !== undefined) {
    problems.push({
      setting: name,
      message: `${UNMARSHAL}cannot unmarshal ${wrongType.found} into Go struct field ${field} of type ${wrongType.wanted}`,
    });
    return;
  }
  try {
    values.set(name, convert(name, spec, value));
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    // etcd names the wrong key here, and we keep to its text.
    const shown = name === "advertise-client-urls" ? "advertise-peer-urls" : key;
    problems.push({
      setting: name,
      message: spec.kind === "gates" ? error.message : `unexpected error setting up ${shown}: ${error.message}`,
    });
  }
}

/** What the JSON value is and what it should be, if those differ. */
function mismatch(name: SettingName, spec: SettingSpec, value: unknown): { found: string; wanted: string } | undefined {
  switch (spec.kind) {
    case "switch":
      return typeof value === "boolean" ? undefined : { found: jsonType(value), wanted: "bool" };
    case "integer": {
      const [least, most] = INTEGER_RANGES[spec.type];
      const fits = typeof value === "number" && Number.isInteger(value) && value >= least && value <= most;
      return fits ? undefined : { found: typeof value === "number" ? `number ${value}` : jsonType(value), wanted: spec.type };
    }
    case "duration":
      return Number.isInteger(value) || typeof value === "string"
        ? undefined
        : { found: typeof value === "number" ? `number ${value}` : jsonType(value), wanted: "time.Duration" };
    case "list": {
      if (name === "host-whitelist") return typeof value === "string" ? undefined : { found: jsonType(value), wanted: "string" };
      if (!Array.isArray(value)) return { found: jsonType(value), wanted: "[]string" };
      const odd: unknown = value.find((element) => typeof element !== "string");
      return odd === undefined ? undefined : { found: jsonType(odd), wanted: "string" };
    }
    case "text":
    case "file":
    case "choice":
    case "urls":
    case "origins":
    case "gates":
      return typeof value === "string" ? undefined : { found: jsonType(value), wanted: "string" };
    default:
      return spec satisfies never;
  }
}

function convert(name: SettingName, spec: SettingSpec, value: unknown): unknown {
  switch (spec.kind) {
    case "duration":
      return typeof value === "string" ? durationMs(value) : ({ nanoseconds: value as number } satisfies Nanoseconds);
    case "choice":
      // `v2-deprecation` is ignored whatever it says; the state's text comes from resolveConfig.
      return name === "v2-deprecation" ? spec.default : value === "" ? spec.default : value;
    case "list":
      return typeof value === "string" ? parseSetting(name, value) : value;
    case "urls":
    case "origins":
    case "gates":
      return value === "" ? spec.default : parseSetting(name, value as string);
    default:
      return value;
  }
}

/** @throws ValueError */
function durationMs(text: string): number {
  try {
    return parseDurationMs(text.trim());
  } catch (error) {
    throw new ValueError(`${JSON.stringify(text)} is not a duration; write a number with a unit, such as 500ms, 30s or 72h`, {
      cause: error,
    });
  }
}

/** etcd starts with any number, so a forgotten unit is only reported. */
function resolveNanoseconds(values: Map<SettingName, unknown>): ConfigFile["shortDurations"] {
  const short: { key: string; advice: string }[] = [];
  for (const [key, value] of values) {
    const { kind, section, default: usualMs } = settingSpec(key);
    if (kind !== "duration" || typeof value === "number") continue;
    const { nanoseconds } = value as Nanoseconds;
    // Our settings for minutes and hours also catch a number that was meant as milliseconds.
    const isLong = section === "Holdfast's own" && (usualMs === 0 || (usualMs as number) >= 60_000);
    const isShort = nanoseconds > 0 && nanoseconds < (isLong ? 1e9 : (usualMs as number) >= 1000 ? 1e6 : 1e4);
    // Any guess at the unit could delete history that the user wants to keep.
    const keepsAll = isShort && key === "backup-retention";
    values.set(key, keepsAll ? 0 : nanoseconds / 1e6);
    if (!isShort) continue;
    const advice = `${nanoseconds} means ${nanoseconds} nanoseconds; write a unit, such as ${nanoseconds}s or ${nanoseconds}h`;
    short.push({ key, advice: keepsAll ? `${advice}. Until then, the backup deletes nothing` : advice });
  }
  return short;
}

function ownerOf(name: SettingName): string {
  const { kind } = settingSpec(name);
  return kind === "urls" || kind === "origins" || kind === "gates" || name === "host-whitelist" ? "configJSON" : "Config";
}

/** Go's JSON decoder finds fields whatever the case of their names. */
function sameKey(name: string, key: string): boolean {
  return name === key || name === key.toLowerCase();
}

function isSet(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0;
  return typeof value === "object" && value !== null ? Object.values(value).some(isSet) : Boolean(value);
}

function jsonType(value: unknown): string {
  if (Array.isArray(value)) return "array";
  return typeof value === "boolean" ? "bool" : typeof value;
}

function fileError(message: string): ConfigError {
  return new ConfigError([{ setting: "config-file", message }]);
}
