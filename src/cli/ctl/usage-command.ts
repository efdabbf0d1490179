/** usage: the space that a prefix takes, with its largest folders and keys. */

import * as api from "../../api/index.ts";
import { GrpcCode } from "../../base/errors.ts";
import { count, plural, size } from "../../base/text/amounts.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import { hexEscaped, quoted, table } from "../cobra/go-format.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import type { Client } from "./client.ts";
import { badArguments, Status, withClient } from "./context.ts";
import { goJson } from "./go-json.ts";
import { GrpcError } from "./grpc-error.ts";
import { keyOf } from "./key-ranges.ts";
import type { Printer } from "./printer.ts";

const LISTED_MAX = 1000;
const COLUMNS = ["KEYS", "CURRENT", "HISTORY", "TOTAL", "LIMIT"];

export const CANNOT_MEASURE = "the member does not measure usage, because it runs etcd";

type Row = readonly string[];

export const usage: Command<ToolIo> = {
  use: "usage [prefix]",
  short: "Shows the space that the keys with a prefix take, and the largest folders and keys",
  example: "holdfastctl usage /registry/",
  flags: [
    { name: "limit", kind: "int", help: "How many folders and keys to list, up to 1000 (0 means 20)" },
    { name: "consistency", kind: "string", default: "l", help: "Linearizable(l) or Serializable(s)" },
  ],
  run: (call) => {
    if (call.args.length > 1) throw badArguments("usage takes at most one prefix argument");
    const [limit, consistency] = [Number(call.flags.integer("limit")), call.flags.string("consistency")];
    if (limit < 0 || limit > LISTED_MAX) throw badArguments(`--limit must be from 0 to ${LISTED_MAX}`);
    if (consistency !== "l" && consistency !== "s") throw badArguments(`unknown consistency flag ${quoted(consistency)}`);
    return withClient(call, async (client, { printer, timeoutMs }) => {
      const response = await measure(
        client,
        api.UsageRequest.create({ prefix: keyOf(call.args[0] ?? ""), limit, serializable: consistency === "s" }),
        timeoutMs,
      );
      if (response === undefined) throw new ExitError(Status.error, `${CANNOT_MEASURE}; name a member of holdfast in --endpoints`);
      show(printer, response);
    });
  },
};

/** Undefined if the member does not have the call. @throws GrpcError */
export async function measure(client: Client, request: api.UsageRequest, timeoutMs: number): Promise<api.UsageResponse | undefined> {
  try {
    return await client.call(api.DiagnosticsService.usage, request, { timeoutMs });
  } catch (error) {
    if (error instanceof GrpcError && error.code === GrpcCode.Unimplemented) return undefined;
    throw error;
  }
}

function show(printer: Printer, response: api.UsageResponse): void {
  const { total, loose, folders, folderCount, keys, limits, partial } = response;
  const lists = { PREFIX: total === undefined ? [] : [total], FOLDER: folders, KEY: keys, "LIMITED PREFIX": limits };
  const sections = Object.entries(lists).flatMap(([name, list]) => {
    const rows = list.map((one) => rowOf(printer, one));
    if (name === "FOLDER" && rows.length > 0 && loose !== undefined && loose.currentBytes + loose.historyBytes > 0)
      rows.push(["(in no folder)", ...rowOf(printer, loose).slice(1)]);
    return rows.length === 0 ? [] : { headings: headingsOf(name), rows };
  });
  const notes = [
    ...(folderCount > folders.length ? [`Not listed: ${plural(folderCount - folders.length, "smaller folder")}. Raise --limit.`] : []),
    ...(partial ? ["This covers only the keys that you may read."] : []),
  ];
  printer.show({
    simple: () => [...aligned(sections.flatMap(({ headings, rows }) => [[], headings, ...rows]).slice(1)), ...notes],
    table: () => sections.map(({ headings, rows }) => table(headings, rows)).join("") + notes.map((note) => `${note}\n`).join(""),
    json: () => goJson(api.UsageResponse, response),
    fields: () => [
      `"Revision" : ${response.revision}`,
      `"FolderCount" : ${folderCount}`,
      `"Partial" : ${partial}`,
      ...Object.entries({ Total: lists.PREFIX, Folder: folders, Loose: loose ? [loose] : [], Key: keys, Limit: limits }).flatMap(
        ([name, list]) => list.flatMap((one) => fieldsOf(name, one)),
      ),
    ],
    protobuf: () => api.UsageResponse.encode(response),
  });
}

export function headingsOf(name: string): Row {
  return [name, ...COLUMNS];
}

export function rowOf(printer: Printer, one: api.Usage, isMeasured = true): Row {
  const bytes = one.currentBytes + one.historyBytes;
  const share = (used: number, max: number): string => (isMeasured ? ` (${Math.floor((100 * used) / max)} %)` : "");
  const limits = [
    ...(one.limitBytes > 0 ? [size(one.limitBytes) + share(bytes, one.limitBytes)] : []),
    ...(one.limitKeys > 0 ? [plural(one.limitKeys, "key") + share(one.keys, one.limitKeys)] : []),
    ...(one.separate ? ["separate"] : []),
  ];
  const amounts = [count(one.keys), size(one.currentBytes), size(one.historyBytes), size(bytes)];
  return [(printer.hex ? hexEscaped : quoted)(one.key), ...amounts.map((text) => (isMeasured ? text : "-")), limits.join(", ") || "-"];
}

export function fieldsOf(name: string, one: api.Usage): string[] {
  const { keys: Keys, currentBytes: CurrentBytes, historyBytes: HistoryBytes, limitBytes: LimitBytes, limitKeys: LimitKeys } = one;
  const { ceilingBytes: CeilingBytes, ceilingKeys: CeilingKeys, separate: Separate } = one;
  const fields = { [name]: quoted(one.key), Keys, CurrentBytes, HistoryBytes, LimitBytes, LimitKeys, CeilingBytes, CeilingKeys, Separate };
  return [...Object.entries(fields).map(([field, value]) => `"${field}" : ${value}`), ""];
}

export function aligned(rows: readonly Row[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("  ")
      .trimEnd(),
  );
}
