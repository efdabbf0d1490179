/**
 * Profiles in the format that `go tool pprof` and its relatives read: gzipped protobuf, message
 * `perftools.profiles.Profile`.
 */
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { Writer } from "../../api/index.ts";

const compress = promisify(gzip);

/** A function of a program. Its identity is its content: equal ones are written once. */
export interface ProfiledFunction {
  readonly name: string;
  /** The name that V8 reports. */
  readonly systemName: string;
  /** Path or URL; "" when there is none. */
  readonly file: string;
  /** Where it begins; 0: unknown. */
  readonly line: number;
}

/** One stack frame. */
export interface Frame {
  readonly function: ProfiledFunction;
  /** 0: unknown. */
  readonly line: number;
}

export interface ValueType {
  readonly type: string;
  readonly unit: string;
}

/** The values measured for one stack. */
export interface Sample {
  /** The innermost first. */
  readonly stack: readonly Frame[];
  /** One for each type of the profile. */
  readonly values: readonly number[];
}

export interface Profile {
  readonly types: readonly ValueType[];
  readonly samples: readonly Sample[];
  /** What one sample stands for, in the unit of `periodType`. */
  readonly period: number;
  readonly periodType: ValueType;
  /** Milliseconds since the Unix epoch. */
  readonly beganMs: number;
  readonly durationMs: number;
  /** Shown by `pprof -comments`. */
  readonly comments: readonly string[];
}

const VARINT = 0;
const BYTES = 2;

/** Numbers distinct values from 1, in order of first use. */
class Numbered<T> {
  readonly all: T[] = [];
  readonly #numbers = new Map<string, number>();

  numberOf(key: string, value: T): number {
    let number = this.#numbers.get(key);
    if (number === undefined) {
      number = this.all.push(value);
      this.#numbers.set(key, number);
    }
    return number;
  }
}

interface Place {
  readonly functionId: number;
  readonly line: number;
}

/** The profile as a message, not yet compressed. */
export function encodeProfile(profile: Profile): Uint8Array {
  const strings = new Numbered<string>();
  const text = (value: string): number => (value === "" ? 0 : strings.numberOf(value, value));
  const functions = new Numbered<ProfiledFunction>();
  const places = new Numbered<Place>();
  const placeOf = ({ function: called, line }: Frame): number => {
    const functionId = functions.numberOf(`${called.line} ${called.file} ${called.name}`, called);
    return places.numberOf(`${functionId} ${line}`, { functionId, line });
  };
  const samples = profile.samples.map(({ stack, values }) => ({ values, stack: stack.map(placeOf) }));

  // The writer works back to front. The string table is complete only after everything else, so it
  // ends up at the front.
  const writer = new Writer();
  const varint = (field: number, value: number): void => writer.number(field * 8 + VARINT, value);
  const message = (field: number, write: () => void): void => {
    const mark = writer.length;
    write();
    writer.close(field * 8 + BYTES, mark);
  };
  const backwards = <T>(items: readonly T[], write: (item: T, at: number) => void): void => {
    for (let at = items.length - 1; at >= 0; at -= 1) write(items[at] as T, at);
  };
  const valueType = (field: number, { type, unit }: ValueType): void =>
    message(field, () => {
      varint(2, text(unit));
      varint(1, text(type));
    });

  backwards(profile.comments, (comment) => varint(13, text(comment)));
  varint(12, profile.period);
  valueType(11, profile.periodType);
  varint(10, Math.round(profile.durationMs * 1e6));
  writer.bigint(9 * 8 + VARINT, BigInt(Math.round(profile.beganMs)) * 1_000_000n);
  backwards(functions.all, (called, at) =>
    message(5, () => {
      varint(5, called.line);
      varint(4, text(called.file));
      varint(3, text(called.systemName));
      varint(2, text(called.name));
      varint(1, at + 1);
    }),
  );
  backwards(places.all, ({ functionId, line }, at) =>
    message(4, () => {
      message(4, () => {
        varint(2, line);
        varint(1, functionId);
      });
      varint(2, 1);
      varint(1, at + 1);
    }),
  );
  // A single mapping marks all frames as symbolized, so that readers do not look for a binary or
  // request symbols.
  message(3, () => {
    for (const has of [9, 8, 7]) writer.bool(has * 8 + VARINT, true);
    varint(5, text("node"));
    varint(1, 1);
  });
  backwards(samples, ({ stack, values }) =>
    message(2, () => {
      backwards(values, (value) => varint(2, value));
      writer.packed(1 * 8 + BYTES, stack);
    }),
  );
  backwards(profile.types, (type) => valueType(1, type));
  backwards(strings.all, (value) => writer.string(6 * 8 + BYTES, value));
  // The table begins with the empty string.
  writer.string(6 * 8 + BYTES, "");
  return writer.view();
}

/** The profile as a file. */
export async function profileFile(profile: Profile): Promise<Uint8Array> {
  return await compress(encodeProfile(profile));
}

/** The profile in the legacy text format: counts by stack, with the function names below each. */
export function profileText(name: string, profile: Profile): string {
  const at = profile.types.length - 1;
  const total = profile.samples.reduce((sum, { values }) => sum + (values[at] ?? 0), 0);
  const places = new Numbered<Frame>();
  const addressOf = (frame: Frame): string =>
    `0x${places.numberOf(`${frame.line} ${frame.function.file} ${frame.function.name}`, frame).toString(16)}`;
  const lines = [`${name} profile: total ${total}`];
  for (const { stack, values } of [...profile.samples].sort((a, b) => (b.values[at] ?? 0) - (a.values[at] ?? 0))) {
    lines.push(`${values[at] ?? 0} @ ${stack.map(addressOf).join(" ")}`);
    for (const frame of stack) {
      const { name: called, file } = frame.function;
      lines.push(`#\t${addressOf(frame)}\t${called}${file === "" ? "" : `\t${file}:${frame.line}`}`);
    }
    lines.push("");
  }
  return `${lines.join("\n")}\n`;
}
