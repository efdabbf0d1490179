/** Reads the JSON records of schedules. Any client can write them, so nothing is assumed. */
import { fromBase64, toText } from "../bytes/byte-text.ts";
import type { Bytes } from "../contract.ts";

/** The largest value that a Date can hold. */
const NUMBER_MAX = 8.64e15;

export interface JobRecord {
  text(field: string): string | undefined;
  number(field: string): number | undefined;
}

export function recordOf(value: Bytes | undefined): JobRecord {
  const fields = parse(value);
  return {
    text: (field) => (typeof fields[field] === "string" ? fields[field] : undefined),
    number: (field) => (typeof fields[field] === "number" && Math.abs(fields[field]) <= NUMBER_MAX ? fields[field] : undefined),
  };
}

function parse(value: Bytes | undefined): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(toText(fromBase64(value ?? "")) ?? ""));
  } catch {
    return {};
  }
}
