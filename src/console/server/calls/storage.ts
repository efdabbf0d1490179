/** The `storage` call: the member's `Usage` call, with the quota and the compaction settings. */
import * as api from "../../../api/index.ts";
import { base64Text, bytesOfKey, type KeyString } from "../../../base/bytes/bytes.ts";
import { autoCompactionOf } from "../../../observability/diagnostics/index.ts";
import { quotaBytes } from "../../../server/space/pressure.ts";
import type { StorageResponse, Usage } from "../../ui/contract.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { Fields } from "./request.ts";

export const storage: ConsoleHandler = async ({ member, services }, request, context): Promise<StorageResponse> => {
  const fields = new Fields(request);
  const prefix = bytesOfKey(fields.bytes("prefix") ?? ("" as KeyString));
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 20 });
  fields.end();
  const usage = await services.diagnostics.usage(api.UsageRequest.create({ prefix, limit, serializable: true }), context);
  const { state, config } = member;
  const quota = quotaBytes(config.quotaBackendBytes);
  return {
    revision: String(usage.revision),
    storeBytes: state.sizeInUse,
    ...(Number.isFinite(quota) ? { quotaBytes: quota } : {}),
    compactRevision: String(state.store.compactRevision),
    autoCompaction: autoCompactionOf(config),
    autopilot: config.autopilot === true,
    total: rowOf(usage.total),
    folders: usage.folders.map(rowOf),
    folderCount: usage.folderCount,
    loose: rowOf(usage.loose),
    keys: usage.keys.map(rowOf),
    limits: usage.limits.map(rowOf),
    restricted: usage.partial,
  };
};

function rowOf(usage: api.Usage | undefined): Usage {
  const { key, keys, currentBytes, historyBytes, limitBytes, limitKeys, separate } = usage ?? api.Usage.create({});
  return { key: base64Text(key), keys, currentBytes, historyBytes, limitBytes, limitKeys, separate };
}
