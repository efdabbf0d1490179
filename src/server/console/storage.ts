/** What fills the store, folder by folder. */
import type { KeyString } from "../../base/bytes.ts";
import { endOfPrefix } from "../../base/range-end.ts";
import type { StorageAnswer, Usage } from "../../console/contract.ts";
import type { KnownChange, Look } from "../../mvcc/index.ts";
import { quotaBytes } from "../services/kv.ts";
import { type ConsoleHandler, Reader } from "./console-core.ts";
import { foldersBelow } from "./folders.ts";
import { looking } from "./looking.ts";
import { encoded, Fields, nextPage, wrongRequest } from "./request.ts";

/** Keys that are read to estimate the size of all, and of each folder at least. */
const SAMPLED = 400;
const SAMPLED_LEAST = 8;

export const storage: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const separator = fields.bytes("separator") ?? ("/" as KeyString);
  const limit = fields.number("limit", { least: 1, most: 200, otherwise: 50 });
  const page = fields.next();
  fields.end();
  if (separator === "") throw wrongRequest('"separator" must not be empty');
  const reader = await Reader.of(core, context);
  reader.require(prefix, endOfPrefix(prefix));
  return looking(core, context, undefined, async (look, pace): Promise<StorageAnswer> => {
    const all = await usageOf(look, prefix, SAMPLED);
    const begin = page !== undefined && page.key > prefix ? page.key : prefix;
    const { folders, next } = await foldersBelow(look, pace, prefix, separator, begin, limit);
    const told: StorageAnswer["folders"][number][] = [];
    for (const folder of folders) {
      const keys = await look.count(folder, endOfPrefix(folder));
      const share = Math.ceil((SAMPLED * keys) / Math.max(1, all.keys));
      told.push({ prefix: encoded(folder), ...(await usageOf(look, folder, Math.max(SAMPLED_LEAST, share))) });
    }
    reader.confirm();
    const { state, config } = core.member;
    const quota = quotaBytes(config.quotaBackendBytes);
    return {
      revision: String(look.revision),
      storeBytes: state.sizeAllocated,
      storeBytesInUse: state.sizeInUse,
      ...(Number.isFinite(quota) ? { quotaBytes: quota } : {}),
      compactRevision: String(look.compacted),
      all,
      folders: told,
      ...(next === undefined ? {} : { next: nextPage(look.revision, next) }),
    };
  });
};

/** Keys are drawn evenly, by their places in the list. */
async function usageOf(look: Look, prefix: KeyString, sampledMax: number): Promise<Usage> {
  const to = endOfPrefix(prefix);
  const keys = await look.count(prefix, to);
  // An exact figure is worth reading a few more.
  const sampled = keys <= 2 * sampledMax ? keys : sampledMax;
  const drawn: KnownChange[] = [];
  // Each is looked for from the last one on: one way through all of them together.
  let [from, passed] = [prefix, 0];
  for (let i = 0; i < sampled; i += 1) {
    const rank = Math.floor(((i + 0.5) * keys) / sampled);
    const key = await look.keyAt(from, to, rank - passed);
    if (key !== undefined) [from, passed] = [key, rank];
    const change = key === undefined ? undefined : look.find(key);
    if (change !== undefined) drawn.push(change);
  }
  let bytes = 0;
  await look.pairs(drawn, (pair, at) => {
    bytes += (drawn[at] as KnownChange).key.length + (pair?.valueBytes.length ?? 0);
  });
  return {
    keys,
    bytes: drawn.length === keys ? bytes : Math.round((bytes / Math.max(1, drawn.length)) * keys),
    sampled: drawn.length,
    oldVersions: await look.oldVersions(prefix, to),
  };
}
