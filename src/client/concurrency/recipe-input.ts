/** Validates the arguments of schedules, work queues and rate limiters. */
import { InvalidUseError } from "../errors.ts";
import { checkValue, choice, FLAG, shown } from "../option-names.ts";

/** Returns the prefix of a recipe's keys. A name with a slash could overlap another name's keys. */
export function prefixOf(kind: "queues" | "schedules" | "limits", name: string): string {
  if (typeof name !== "string" || name === "" || name.includes("/"))
    throw new InvalidUseError(`the name must be a non-empty string without "/", not ${JSON.stringify(name)}`);
  return `holdfast/${kind}/${name}/`;
}

/** Returns `value` if it is an integer of at least `min`. */
export function integer(name: string, value: number, min: number): number {
  if (Number.isSafeInteger(value) && value >= min) return value;
  throw new InvalidUseError(`${name} must be an integer of at least ${min}, not ${shown(value)}`);
}

/** About 300 years, so that every time has at most 15 digits. */
export const DURATION_MS_MAX = 1e13;

export function milliseconds(name: string, value: number): number {
  if (typeof value === "number" && value >= 0 && value <= DURATION_MS_MAX) return Math.ceil(value);
  throw new InvalidUseError(`${name} must be a number of milliseconds from 0 to ${DURATION_MS_MAX}, not ${shown(value)}`);
}

export function oneOf<T extends string>(name: string, value: T, choices: readonly T[]): T {
  checkValue(name, value, choice(choices));
  return value;
}

export function flag(name: string, value: boolean): boolean {
  checkValue(name, value, FLAG);
  return value;
}

export function callback<T>(name: string, value: T): T {
  if (typeof value === "function") return value;
  throw new InvalidUseError(`${name} must be a function, not ${shown(value)}`);
}
