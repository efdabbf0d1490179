/**
 * The transactions that set and remove the limit of a prefix. Their first operation is on its own
 * key.
 */
import { concatBytes, utf8Bytes } from "../base/bytes/bytes.ts";
import { CEILINGS_FOLDER, LIMITS_FOLDER, type LimitSetting, SEPARATE_FOLDER } from "../layouts/prefix-limit.ts";
import { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "./gen/index.ts";

export function setLimitRequest(prefix: Uint8Array, { bytes, keys, separate }: LimitSetting): TxnRequest {
  const put = (folder: string, text: string): RequestOp =>
    RequestOp.create({ requestPut: PutRequest.create({ key: keyIn(folder, prefix), value: utf8Bytes(text) }) });
  const limit = put(LIMITS_FOLDER, JSON.stringify({ bytes, keys }));
  return TxnRequest.create({ success: separate === true ? [limit, put(SEPARATE_FOLDER, "")] : [limit] });
}

export function removeLimitRequest(prefix: Uint8Array): TxnRequest {
  const remove = (folder: string): RequestOp =>
    RequestOp.create({ requestDeleteRange: DeleteRangeRequest.create({ key: keyIn(folder, prefix) }) });
  return TxnRequest.create({ success: [LIMITS_FOLDER, CEILINGS_FOLDER, SEPARATE_FOLDER].map(remove) });
}

function keyIn(folder: string, prefix: Uint8Array): Uint8Array {
  return concatBytes([utf8Bytes(folder), prefix]);
}
