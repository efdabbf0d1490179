/**
 * Reads profiles of `go tool pprof`'s format, with another library than the server writes them
 * with.
 */
import { gunzipSync } from "node:zlib";
import protobuf from "protobufjs";

const SCHEMA = `
  syntax = "proto3";
  message Profile {
    repeated ValueType sample_type = 1; repeated Sample sample = 2; repeated Mapping mapping = 3; repeated Location location = 4;
    repeated Function function = 5; repeated string string_table = 6; int64 time_nanos = 9; int64 duration_nanos = 10;
    ValueType period_type = 11; int64 period = 12; repeated int64 comment = 13;
  }
  message ValueType { int64 type = 1; int64 unit = 2; }
  message Sample { repeated uint64 location_id = 1; repeated int64 value = 2; }
  message Mapping { uint64 id = 1; int64 filename = 5; bool has_functions = 7; }
  message Location { uint64 id = 1; uint64 mapping_id = 2; repeated Line line = 4; }
  message Line { uint64 function_id = 1; int64 line = 2; }
  message Function { uint64 id = 1; int64 name = 2; int64 system_name = 3; int64 filename = 4; int64 start_line = 5; }
`;
const ProfileMessage = protobuf.parse(SCHEMA).root.lookupType("Profile");

interface Message {
  readonly sampleType: readonly { readonly type: number; readonly unit: number }[];
  readonly sample: readonly { readonly locationId: readonly number[]; readonly value: readonly number[] }[];
  readonly location: readonly { readonly id: number; readonly line: readonly { readonly functionId: number; readonly line: number }[] }[];
  readonly function: readonly { readonly id: number; readonly name: number; readonly filename: number }[];
  readonly stringTable: readonly string[];
  readonly timeNanos: number;
  readonly durationNanos: number;
}

export interface ReadProfile {
  /** As `type/unit`. */
  readonly types: readonly string[];
  readonly timeMs: number;
  readonly durationMs: number;
  /** Stacks as `function file:line`, the innermost first. */
  readonly samples: readonly { readonly stack: readonly string[]; readonly values: readonly number[] }[];
}

export function readProfile(file: Uint8Array): ReadProfile {
  const decoded = ProfileMessage.decode(gunzipSync(file));
  const message = ProfileMessage.toObject(decoded, { longs: Number, defaults: true }) as Message;
  const { stringTable: strings } = message;
  const functions = new Map(message.function.map((one) => [one.id, one]));
  const places = new Map(
    message.location.map(({ id, line: [line] }) => {
      const called = functions.get(line?.functionId ?? 0);
      return [id, `${strings[called?.name ?? 0]} ${strings[called?.filename ?? 0]}:${line?.line}`];
    }),
  );
  return {
    types: message.sampleType.map(({ type, unit }) => `${strings[type]}/${strings[unit]}`),
    timeMs: message.timeNanos / 1e6,
    durationMs: message.durationNanos / 1e6,
    samples: message.sample.map(({ locationId, value }) => ({ stack: locationId.map((id) => places.get(id) ?? "nowhere"), values: value })),
  };
}
