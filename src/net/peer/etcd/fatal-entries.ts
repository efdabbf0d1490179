/**
 * Detects entries that crash an etcd member when it applies them, and again at every restart. One
 * such entry in a shared log destroys the cluster. Entries are checked before they are sent and
 * when they arrive as proposals.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Reader } from "../../../api/wire/reader.ts";
import { utf8Text } from "../../../base/bytes/bytes.ts";
import { decodeV2Request } from "../../../storage/etcd-compat/files/index.ts";
import { decodeConfChange, type EtcdEntry } from "../../../storage/etcd-compat/files/raft-messages.ts";

const BYTES = 2;
const HEADER = 100;
/**
 * Field numbers of the requests that all versions from 3.5 on can apply: keys, leases and alarms;
 * users and roles; versions and members.
 */
const REQUESTS: readonly (readonly [number, number])[] = [
  [3, 11],
  [1000, 1000],
  [1011, 1013],
  [1100, 1107],
  [1200, 1204],
  [1300, 1302],
];

/**
 * Why the entry would crash etcd. Undefined if every etcd member can apply or reject it. The index
 * of a proposal is 0.
 */
export function whyFatalToEtcd({ type, data, index }: EtcdEntry): string | undefined {
  if (data.length === 0) return type === "normal" ? undefined : "a configuration change without content";
  try {
    return type === "normal" ? whyNoRequest(data, index === 0) : whyNoChange(data);
  } catch (error) {
    if (error instanceof ProtoDecodeError) return "it cannot be read";
    throw error;
  }
}

function whyNoRequest(data: Uint8Array, isProposal: boolean): string | undefined {
  const reader = new Reader(data);
  const end = data.length;
  let hasId = false;
  let isKnown = false;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    const field = tag >>> 3;
    if (field === 2) return whyNoV2Request(data, isProposal);
    if (tag === HEADER * 8 + BYTES) {
      hasId = headerHasId(reader, reader.open(end));
      continue;
    }
    if ((tag & 7) === BYTES && REQUESTS.some(([first, last]) => field >= first && field <= last)) isKnown = true;
    reader.skip(tag, end);
  }
  if (!hasId) return "a request without an id";
  return isKnown ? undefined : "a request of no known kind";
}

function headerHasId(reader: Reader, end: number): boolean {
  let hasId = false;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    if (tag === 1 * 8) hasId = reader.uint64(end) !== 0n;
    else reader.skip(tag, end);
  }
  return hasId;
}

/**
 * etcd 3.5 still writes some requests in the form of etcd 2. A v2 write crashes etcd 3.6, so it is
 * not accepted as a proposal. If an etcd 3.5 leader has logged one, it must be replicated like any
 * other entry, or no later entry could commit.
 */
function whyNoV2Request(data: Uint8Array, isProposal: boolean): string | undefined {
  const request = decodeV2Request(data);
  return request === undefined || (isProposal && request.kind === "client-write") ? "a request of the v2 API" : undefined;
}

function whyNoChange(data: Uint8Array): string | undefined {
  const { kind, memberId, context } = decodeConfChange(data);
  if (kind === "remove") return undefined;
  const text = utf8Text(context);
  // Ids have more digits than a number of JavaScript can hold.
  const id = /"id"\s*:\s*(\d{1,20})(?=\s*[,}])/.exec(text)?.[1];
  if (!isJson(text) || id === undefined || BigInt(id) !== memberId) return "a configuration change that does not name its member";
  return undefined;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
