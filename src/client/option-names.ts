/** Detects options that a call does not know, such as misspelled ones. */
import { InvalidUseError } from "./errors.ts";
import { warnOnce } from "./warning.ts";

/** Names that other clients use for the same options. */
const OTHER_NAMES: Readonly<Record<string, readonly string[]>> = {
  ttl: ["ttlSeconds"],
  ex: ["ttlSeconds"],
  timeout: ["timeoutMs"],
  delay: ["delayMs"],
  backoff: ["backoffMs"],
  tz: ["timeZone"],
  jobid: ["id"],
  max: ["limit"],
  learner: ["isLearner"],
  prevkv: ["previous"],
  rangeend: ["end"],
  rev: ["revision", "fromRevision"],
  revision: ["fromRevision"],
  startrevision: ["fromRevision"],
};

/** The options of one kind of call. The type argument keeps the list complete. */
export class OptionNames<Options> {
  readonly #names: ReadonlySet<string>;

  constructor(names: Readonly<Record<keyof Options, true>>) {
    this.#names = new Set(Object.keys(names));
  }

  /**
   * Emits a process warning for each unknown option, once. This is for calls that earlier releases
   * accepted with any options, where an error would break working programs.
   */
  warn(call: string, options: object | undefined): void {
    if (options === undefined) return;
    if (typeof options !== "object") {
      warnOnce("HOLDFAST_UNKNOWN_OPTION", `${call} ignores its options, because they are a ${typeof options} and not an object`);
      return;
    }
    for (const name in options)
      if (!this.#names.has(name)) warnOnce("HOLDFAST_UNKNOWN_OPTION", `${call} ignores the unknown option ${name}; ${this.#advice(name)}`);
  }

  /** @throws InvalidUseError if an option is unknown */
  check(call: string, options: object | undefined): void {
    if (options === undefined) return;
    if (typeof options !== "object" || options === null)
      throw new InvalidUseError(`the options of ${call} must be an object, not ${options}`);
    for (const name in options)
      if (!this.#names.has(name)) throw new InvalidUseError(`${call} has no option ${name}; ${this.#advice(name)}`);
  }

  #advice(unknown: string): string {
    const lower = unknown.toLowerCase();
    const others = Object.hasOwn(OTHER_NAMES, lower) ? OTHER_NAMES[lower] : undefined;
    const names = [...this.#names];
    const meant = names.find((name) => name.toLowerCase() === lower || others?.includes(name) === true);
    return meant === undefined ? `valid options are ${names.join(", ")}` : `did you mean ${meant}?`;
  }
}

/** The names in `WaitOptions` and `CallOptions`, for building longer lists. */
export const WAIT_NAMES = { signal: true, timeoutMs: true } as const;
export const CALL_NAMES = { ...WAIT_NAMES, retry: true, requireLeader: true } as const;

export const CALL_OPTIONS = new OptionNames<typeof CALL_NAMES>(CALL_NAMES);
/** Programs pass one `CallOptions` object to all calls, so a wait tolerates all its fields. */
export const WAIT_OPTIONS = CALL_OPTIONS;
export const SIGNAL_OPTION = new OptionNames<{ signal: true }>({ signal: true });

/** For an option that takes one of a few strings, where any other is treated like `fallback`. */
export function warnUnlessOneOf(name: string, value: string | undefined, choices: readonly string[], fallback: string): void {
  if (value === undefined || choices.includes(value)) return;
  warnOnce("HOLDFAST_UNKNOWN_OPTION", `${name} must be one of ${choices.join(", ")}, not ${value}; it is treated as ${fallback}`);
}
