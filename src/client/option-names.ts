/** Rejects options that a call does not know, and values that an option does not take. */
import { closestName } from "../base/text/closest-name.ts";
import { InvalidUseError } from "./errors.ts";

/** Names that other clients use for the same options. */
const OTHER_NAMES: Readonly<Record<string, readonly string[]>> = {
  ttl: ["ttlSeconds"],
  ex: ["ttlSeconds"],
  dialtimeout: ["timeoutMs"],
  tz: ["timeZone"],
  jobid: ["id"],
  max: ["limit"],
  learner: ["isLearner"],
  prevkv: ["previous"],
  rangeend: ["end"],
  rev: ["revision", "fromRevision"],
  revision: ["fromRevision"],
  startrevision: ["fromRevision"],
  hosts: ["endpoints"],
  url: ["endpoints"],
  auth: ["credentials"],
  // biome-ignore lint/suspicious/noThenProperty: the name of etcd's success branch
  then: ["do"],
  success: ["do"],
  failure: ["else"],
  compare: ["if"],
};
/** Almost any two names of this length are a small edit distance apart. */
const SHORT_NAME_LENGTH = 3;

/** The values that an option takes. */
export interface Values {
  readonly expected: string;
  includes(value: unknown): boolean;
}

export const FLAG: Values = { expected: "true or false", includes: (value) => typeof value === "boolean" };
const MILLISECONDS: Values = {
  expected: "a number of milliseconds",
  includes: (value) => typeof value === "number" && !Number.isNaN(value),
};

export function choice(choices: readonly string[]): Values {
  return { expected: `one of ${choices.map(shown).join(", ")}`, includes: (value) => choices.includes(value as string) };
}

/** @throws InvalidUseError */
export function checkValue(name: string, value: unknown, values: Values): void {
  if (!values.includes(value)) throw new InvalidUseError(`${name} must be ${values.expected}, not ${shown(value)}`);
}

export function shown(value: unknown): string {
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}

/** The options of one kind of call. The type argument keeps the list complete. */
export class OptionNames<Options> {
  readonly #names: ReadonlyMap<string, Values | true>;
  readonly #adviceFor: ((name: string) => string | undefined) | undefined;

  /**
   * @param names `true` leaves the option's value for the call to check
   * @param adviceFor may say where an unknown option belongs instead
   */
  constructor(names: Readonly<Record<keyof Options, Values | true>>, adviceFor?: (name: string) => string | undefined) {
    this.#names = new Map(Object.entries<Values | true>(names));
    this.#adviceFor = adviceFor;
  }

  /**
   * An option whose value is `undefined` counts as absent.
   * @throws InvalidUseError if an option or its value is unknown
   */
  check(call: string, options: object | undefined): void {
    if (options === undefined) return;
    if (typeof options !== "object" || options === null)
      throw new InvalidUseError(`the options of ${call} must be an object, not ${options === null ? "null" : `a ${typeof options}`}`);
    for (const name in options) {
      const values = this.#names.get(name);
      if (values === true) continue;
      const value = (options as Readonly<Record<string, unknown>>)[name];
      if (value === undefined) continue;
      if (values === undefined)
        throw new InvalidUseError(`${call} has no option ${name}; ${this.#adviceFor?.(name) ?? this.#advice(name)}`);
      checkValue(name, value, values);
    }
  }

  #advice(unknown: string): string {
    const lower = unknown.toLowerCase();
    const others = Object.hasOwn(OTHER_NAMES, lower) ? OTHER_NAMES[lower] : undefined;
    const names = [...this.#names.keys()];
    const meant =
      names.find((name) => name.toLowerCase() === lower || others?.includes(name) === true) ??
      (unknown.length > SHORT_NAME_LENGTH ? closestName(unknown, names) : undefined);
    return meant === undefined ? `valid options are ${names.join(", ")}` : `did you mean ${meant}?`;
  }
}

/** The names in `WaitOptions` and `CallOptions`, for building longer lists. */
export const WAIT_NAMES = { signal: true, timeoutMs: MILLISECONDS } as const;
export const CALL_NAMES = { ...WAIT_NAMES, retry: choice(["safe", "always", "never"]), requireLeader: FLAG } as const;

export const CALL_OPTIONS = new OptionNames<typeof CALL_NAMES>(CALL_NAMES);
/** Programs pass one `CallOptions` object to all calls, so a wait tolerates all its fields. */
export const WAIT_OPTIONS = CALL_OPTIONS;
export const SIGNAL_OPTION = new OptionNames<{ signal: true }>({ signal: true });
