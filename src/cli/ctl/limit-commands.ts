/** limit set, list and remove. A limit is an ordinary key, so only its usage needs a member of holdfast. */

import type { ClusterReport } from "../../api/diagnostics.contract.ts";
import * as api from "../../api/index.ts";
import { keyStringOf, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { GrpcCode } from "../../base/errors.ts";
import { plural, size } from "../../base/text/amounts.ts";
import { parseSize } from "../../base/text/parse-size.ts";
import { LIMIT_FORM, LIMITS_FOLDER, type LimitSetting, type PrefixLimit, parseLimit } from "../../layouts/prefix-limit.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import { quoted, table } from "../cobra/go-format.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import type { Client } from "./client.ts";
import { badArguments, type Call, type Ctl, Status, withClient } from "./context.ts";
import { goJson } from "./go-json.ts";
import { GrpcError } from "./grpc-error.ts";
import { keyOf, prefixRange } from "./key-ranges.ts";
import { aligned, CANNOT_MEASURE, fieldsOf, headingsOf, measure, rowOf } from "./usage-command.ts";

const FOLDER = utf8Bytes(LIMITS_FOLDER);
const NOTHING_COMPACTS =
  "history counts toward the limit, and no member compacts it. Unless a client compacts, as Kubernetes does, start the members with --autopilot or a positive --auto-compaction-retention.";

const OLDER_RELEASE = "runs an older release, which stores no ceiling and ignores --separate. Set the limit again after its upgrade.";

function prefixOf({ args }: Call, name: string): Uint8Array {
  if (args.length !== 1) throw badArguments(`limit ${name} takes one prefix argument`);
  return keyOf(args[0] as string);
}

function limitOf({ flags }: Call): LimitSetting {
  if (!flags.has("bytes") && !flags.has("keys")) throw badArguments("limit set needs --bytes, --keys or both");
  const bytes = flags.has("bytes") ? (parseSize(flags.string("bytes")) ?? 0) : undefined;
  const keys = flags.has("keys") ? Number(flags.integer("keys")) : undefined;
  if (bytes === 0) throw badArguments(`--bytes must be a positive size, such as 500MB or 1GiB, not ${quoted(flags.string("bytes"))}`);
  if (keys !== undefined && !(keys > 0 && Number.isSafeInteger(keys))) throw badArguments(`--keys must be a positive number, not ${keys}`);
  return { bytes, keys, separate: flags.bool("separate") };
}

/** The limit is stored by now, so a failure here is only a warning. */
async function enforcementWarnings(client: Client, limit: PrefixLimit, timeoutMs: number): Promise<string[]> {
  const { nameOf } = await import("../../observability/doctor/index.ts");
  try {
    const { members } = JSON.parse((await client.call(api.DiagnosticsService.report, {}, { timeoutMs })).json) as ClusterReport;
    const etcds = members.filter(({ runs }) => runs === "etcd");
    const unknown = members.filter(({ runs }) => runs === undefined);
    const older = members.filter(({ runs, vitals }) => runs !== "etcd" && vitals !== undefined && vitals.storesCeilings !== true);
    const compacts = members.some(({ vitals }) => vitals?.compactsForLimits === true || vitals?.autoCompaction?.mode !== "off");
    return [
      ...(limit.bytes === undefined || compacts ? [] : [NOTHING_COMPACTS]),
      ...etcds.map((member) => `${nameOf(member)} runs etcd, which does not enforce limits. Writes through it are not limited.`),
      ...older.map((member) => `${nameOf(member)} ${OLDER_RELEASE}`),
      ...unknown.map((member) => `${nameOf(member)} did not respond. It enforces limits only if it runs holdfast.`),
    ];
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    return error.code === GrpcCode.Unimplemented
      ? ["this member runs etcd, which does not enforce limits. Only members that run holdfast do."]
      : [`cannot tell which members enforce limits: ${error.message}`];
  }
}

const set: Command<ToolIo> = {
  use: "set <prefix> [--bytes <size>] [--keys <number>] [--separate]",
  short: "Limits the space or the number of keys of a prefix, and replaces its previous limit",
  example: "holdfastctl limit set /registry/events/ --bytes 200MB --keys 100000",
  flags: [
    { name: "bytes", kind: "string", help: "The space of the keys and their history, such as 500MB or 1GiB" },
    { name: "keys", kind: "int", help: "The number of keys" },
    { name: "separate", kind: "bool", help: "Count the prefix's keys toward no limit around it" },
  ],
  run: (call) => {
    const [prefix, limit] = [prefixOf(call, "set"), limitOf(call)];
    return withClient(call, async (client, { io, printer, timeoutMs }) => {
      const { header } = await client.call(api.KvService.txn, api.setLimitRequest(prefix, limit), { timeoutMs });
      const response = api.PutResponse.create({ header });
      const amounts = [limit.bytes && size(limit.bytes), limit.keys && plural(limit.keys, "key")].filter(Boolean);
      const line = `Prefix ${quoted(prefix)} is limited to ${amounts.join(" and ")}${limit.separate ? ", separately" : ""}`;
      printer.show({
        simple: () => [line],
        table: () => `${line}\n`,
        json: () => goJson(api.PutResponse, response),
        fields: () => printer.header(response.header),
        protobuf: () => api.PutResponse.encode(response),
      });
      for (const warning of await enforcementWarnings(client, limit, timeoutMs)) io.stderr(`Warning: ${warning}\n`);
    });
  },
};

const remove: Command<ToolIo> = {
  use: "remove <prefix>",
  short: "Removes the limit of a prefix",
  run: (call) => {
    const prefix = prefixOf(call, "remove");
    return withClient(call, async (client, { printer, timeoutMs }) => {
      const { header, responses } = await client.call(api.KvService.txn, api.removeLimitRequest(prefix), { timeoutMs });
      const response = api.DeleteRangeResponse.create({ header, deleted: responses[0]?.responseDeleteRange?.deleted ?? 0 });
      if (response.deleted === 0)
        throw new ExitError(Status.error, `the prefix ${quoted(prefix)} has no limit; see holdfastctl limit list`);
      const line = `Prefix ${quoted(prefix)} is no longer limited`;
      printer.show({
        simple: () => [line],
        table: () => `${line}\n`,
        json: () => goJson(api.DeleteRangeResponse, response),
        fields: () => printer.header(response.header),
        protobuf: () => api.DeleteRangeResponse.encode(response),
      });
    });
  },
};

function ceilingOf({ ceilingBytes, ceilingKeys }: api.Usage): string {
  return [ceilingBytes && size(ceilingBytes), ceilingKeys && plural(ceilingKeys, "key")].filter(Boolean).join(", ") || "-";
}

async function listLimits(client: Client, { io, printer, timeoutMs }: Ctl): Promise<void> {
  const { header, kvs } = await client.call(api.KvService.range, api.RangeRequest.create(prefixRange(FOLDER)), { timeoutMs });
  const measured = await measure(client, api.UsageRequest.create({ limit: 1, limitsOnly: true }), timeoutMs);
  const isMeasured = measured !== undefined;
  const usages = new Map(measured?.limits.map((usage) => [keyStringOf(usage.key), usage]));
  const limits = kvs.map((kv) => {
    const [key, stored] = [kv.key.subarray(FOLDER.length), parseLimit(utf8Text(kv.value))];
    if (stored === undefined) io.stderr(`Warning: the limit of ${quoted(key)} has no effect: ${LIMIT_FORM}\n`);
    return api.Usage.create({ ...usages.get(keyStringOf(key)), key, limitBytes: stored?.bytes ?? 0, limitKeys: stored?.keys ?? 0 });
  });
  if (!isMeasured) io.stderr(`Warning: ${CANNOT_MEASURE}. It does not enforce limits either.\n`);
  const headings = [...headingsOf("PREFIX"), "CEILING"];
  const rows = limits.map((one) => [...rowOf(printer, one, usages.has(keyStringOf(one.key))), ceilingOf(one)]);
  const response = api.UsageResponse.create({ revision: header?.revision ?? 0, limits });
  printer.show({
    simple: () => (rows.length === 0 ? [] : aligned([headings, ...rows])),
    table: () => table(headings, rows),
    json: () => goJson(api.UsageResponse, response),
    fields: () => limits.flatMap((one) => fieldsOf("Limit", one)),
    protobuf: () => api.UsageResponse.encode(response),
  });
}

const list: Command<ToolIo> = {
  use: "list",
  short: "Lists the limited prefixes with their usage and their ceiling",
  run: (call) => {
    if (call.args.length > 0) throw badArguments("limit list accepts no arguments");
    return withClient(call, listLimits);
  },
};

export const limit: Command<ToolIo> = { use: "limit", short: "Prefix limit related commands", commands: [list, remove, set] };
