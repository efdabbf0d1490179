/**
 * The `collection` call: whether a key is a record of a collection with indexes. A user whose role
 * ends at a folder named `records/` cannot find that out, and could not edit plain keys in it.
 */
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import { INDEXES_MAX, isIndexKey, rootsOf } from "../../../layouts/collection-plan.ts";
import type { CollectionResponse } from "../../ui/contract.ts";
import { withReadView } from "./call-budget.ts";
import { type ConsoleHandler, Reader } from "./console-core.ts";
import { Fields, wrongRequest } from "./request.ts";

/** Each costs a read, and a key can name the folder any number of times. */
const ROOTS_MAX = 16;

export const collection: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const key = fields.bytes("key");
  fields.end();
  if (key === undefined || key === "") throw wrongRequest('"key" is required');
  const roots = rootsOf(key);
  if (roots.length > ROOTS_MAX) throw wrongRequest(`"key" must have at most ${ROOTS_MAX} folders named records/`);
  const reader = await Reader.of(core, context);
  reader.requireKey(key);
  return withReadView(core, context, undefined, async (browser): Promise<CollectionResponse> => {
    let isRecord = false;
    for (const root of roots) {
      const folder = `${root}indexes/` as KeyString;
      isRecord ||= (await browser.keys(folder, endOfPrefix(folder), INDEXES_MAX)).some((one) => isIndexKey(one.key, ""));
    }
    reader.confirm();
    return { isRecord };
  });
};
