/**
 * Parses the command line and the `ETCD_*` variables with the syntax of Go's flag package: one or
 * two dashes, `-name value` or `-name=value`, and boolean values only with `=`. The last occurrence
 * wins, and the first positional argument ends the flags.
 */
import { shownValue, withoutCredentials } from "../base/text/redaction.ts";
import {
  environmentVariableOf,
  type FeatureGate,
  isSettingName,
  parseBoolean,
  parseSetting,
  readLogLevel,
  removalOf,
  SETTING_NAMES,
  type SettingName,
  settingSpec,
  successorOf,
  ValueError,
} from "../config/index.ts";

/** A command line that cannot be read. One line for stderr, exit status 2. */
export class UsageError extends Error {}

export interface CommandLine {
  readonly values: ReadonlyMap<SettingName, unknown>;
  readonly configFile: string;
  readonly help: boolean;
  readonly version: boolean;
  /** The first word that is no flag. */
  readonly positional: string | undefined;
  /** Flags of etcd before 3.7 that were taken for their successors, one warning each. */
  readonly outdated: readonly { readonly flag: string; readonly successor: string }[];
}

/** Obsolete flags that etcd accepts and ignores. Each may have a value with `=`. */
const FORGOTTEN = new Set([
  "cluster-active-size",
  "cluster-remove-delay",
  "cluster-sync-interval",
  "config",
  "force",
  "max-result-buffer",
  "max-retry-attempts",
  "peer-heartbeat-interval",
  "peer-election-timeout",
  "retry-interval",
  "snapshot",
  "v",
  "vv",
  "test.coverprofile",
  "test.outputdir",
]);

/** Throws {@link UsageError} at the first thing that cannot be read, as Go does. */
export function parseCommandLine(words: readonly string[]): CommandLine {
  const values = new Map<SettingName, unknown>();
  const outdated: { flag: string; successor: string }[] = [];
  let configFile = "";
  let version = false;
  let at = 0;

  const done = (help: boolean): CommandLine => ({ values, configFile, help, version, positional: help ? undefined : words[at], outdated });

  for (; at < words.length; at += 1) {
    const word = words[at] ?? "";
    if (word === "--") {
      at += 1;
      break;
    }
    if (word === "-" || !word.startsWith("-")) break;
    const bare = word.slice(word.startsWith("--") ? 2 : 1);
    if (bare === "" || bare.startsWith("-") || bare.startsWith("=")) throw new UsageError(`bad flag syntax: ${word}`);
    const equals = bare.indexOf("=");
    const name = equals < 0 ? bare : bare.slice(0, equals);
    const attached = equals < 0 ? undefined : bare.slice(equals + 1);
    // etcd 3.7 rejects these flags. holdfast accepts them, because start scripts outlive versions.
    const successor = successorOf(name);

    /** The value of a flag that needs one. */
    const value = (): string => {
      if (attached !== undefined) return attached;
      at += 1;
      const next = words[at];
      if (next === undefined) throw new UsageError(`flag needs an argument: -${name}`);
      return next;
    };
    const onOrOff = (): boolean => {
      const on = parseBoolean(attached ?? "true");
      if (on === undefined) throw new UsageError(`invalid boolean value ${JSON.stringify(attached)} for -${name}: parse error`);
      return on;
    };
    const set = (setting: SettingName): void => {
      if (settingSpec(setting).kind === "switch") values.set(setting, onOrOff());
      else
        setValue(
          values,
          setting,
          value(),
          (text, why) => new UsageError(`invalid value ${JSON.stringify(text)} for flag -${name}: ${why}`),
        );
    };

    if (name === "cluster-secret")
      throw new UsageError("other users can read a command line; use --cluster-secret-file or ETCD_CLUSTER_SECRET for the secret");
    if (isSettingName(name)) set(name);
    else if (name === "config-file") configFile = value();
    else if (name === "version") version = onOrOff();
    else if (name === "help" || name === "h") return done(true);
    else if (successor !== undefined) {
      if (successor.setting !== undefined) set(successor.setting);
      else addGates(values, { [successor.gate]: onOrOff() });
      outdated.push({ flag: name, successor: successor.shown });
    } else if (!FORGOTTEN.has(name)) throw new UsageError(removalOf(`--${name}`) ?? `flag provided but not defined: -${name}`);
  }
  return done(false);
}

export interface EnvironmentReading {
  readonly values: ReadonlyMap<SettingName, unknown>;
  readonly used: readonly { readonly variable: string; readonly value: string }[];
  /** `NAME=value` of variables that look like settings but are none. */
  readonly unknown: readonly string[];
  /** Variables for settings that the command line also gives, which etcd rejects. */
  readonly conflicts: readonly string[];
  /** Variables of etcd before 3.7 that were taken for their successors. */
  readonly outdated: readonly { readonly variable: string; readonly successor: string }[];
  /** One line per value that cannot be read. */
  readonly problems: readonly { readonly setting: string; readonly message: string }[];
}

const VARIABLE_PREFIX = "ETCD_";
/** Variables that are no settings, but known. */
const SPECIAL_VARIABLES = new Set(["ETCD_CONFIG_FILE", "ETCD_VERSION", "ETCD_UNSUPPORTED_ARCH"]);

/**
 * Settings from `ETCD_*` variables; an empty one counts as not set. `given` are those of the
 * command line.
 */
export function readEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
  given: ReadonlyMap<SettingName, unknown>,
): EnvironmentReading {
  const values = new Map<SettingName, unknown>();
  const used: { variable: string; value: string }[] = [];
  const conflicts: string[] = [];
  const problems: { setting: string; message: string }[] = [];
  const known = new Set([...SPECIAL_VARIABLES, ...[...FORGOTTEN].map(environmentVariableOf)]);
  for (const setting of SETTING_NAMES) {
    const variable = environmentVariableOf(setting);
    known.add(variable);
    const text = environment[variable];
    if (text === undefined || text === "") continue;
    if (given.has(setting)) {
      conflicts.push(variable);
      continue;
    }
    try {
      setValue(values, setting, text, (raw, why) => new ValueError(`invalid value ${JSON.stringify(raw)} for ${variable}: ${why}`));
      used.push({ variable, value: shownValue(setting, text) });
    } catch (error) {
      if (!(error instanceof ValueError)) throw error;
      problems.push({ setting, message: error.message });
    }
  }
  const outdated: { variable: string; successor: string }[] = [];
  for (const [variable, text] of Object.entries(environment)) {
    if (!variable.startsWith(VARIABLE_PREFIX) || text === undefined || text === "") continue;
    const removal = removalOf(variable);
    if (removal !== undefined) problems.push({ setting: variable, message: removal });
    const successor = successorOf(variable.slice(VARIABLE_PREFIX.length).toLowerCase().replaceAll("_", "-"));
    if (successor === undefined) continue;
    known.add(variable);
    const setting = successor.setting ?? "feature-gates";
    // The current name takes precedence, regardless of order.
    if (given.has(setting) || (successor.gate === undefined && values.has(setting))) continue;
    const failure = (_: string, why: string): ValueError => new ValueError(`invalid value ${JSON.stringify(text)} for ${variable}: ${why}`);
    try {
      setValue(values, setting, successor.gate === undefined ? text : `${successor.gate}=${text}`, failure);
      outdated.push({ variable, successor: successor.shown });
    } catch (error) {
      if (!(error instanceof ValueError)) throw error;
      problems.push({ setting, message: error.message });
    }
  }
  const unknown = Object.entries(environment).flatMap(([name, value]) =>
    name.startsWith(VARIABLE_PREFIX) && !known.has(name) ? [`${name}=${shownValue(name, value ?? "")}`] : [],
  );
  return { values, used, unknown, conflicts, outdated, problems };
}

function setValue(
  values: Map<SettingName, unknown>,
  setting: SettingName,
  text: string,
  failure: (text: string, why: string) => Error,
): void {
  let value: unknown;
  try {
    value = parseSetting(setting, text);
    // etcd panics here (status 2); this way the status is the same and the line is clear.
    if (setting === "log-level" && readLogLevel(text) === undefined) throw new ValueError(`unrecognized level: ${JSON.stringify(text)}`);
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    throw failure(shownValue(setting, text), withoutCredentials(error.message));
  }
  if (settingSpec(setting).kind === "gates") addGates(values, value as Partial<Record<FeatureGate, boolean>>);
  else values.set(setting, value);
}

/** Gates are the one setting that accumulates. */
function addGates(values: Map<SettingName, unknown>, gates: Partial<Record<FeatureGate, boolean>>): void {
  const before = values.get("feature-gates") as Partial<Record<FeatureGate, boolean>> | undefined;
  values.set("feature-gates", { ...before, ...gates });
}
