/** How large messages may be on the gateway. */
import { requestFieldsMax } from "../../api/index.ts";
import { MESSAGE_OVERHEAD_BYTES } from "../../base/net/message-limits.ts";

/**
 * Whitespace, names, escapes and base64 make JSON longer than the binary message. This is the
 * accepted factor.
 */
const JSON_FACTOR = 4;
const JSON_SLACK_BYTES = 64 * 1024;

export interface GatewayLimits {
  /** Longest message, measured in its binary form, in bytes. */
  readonly messageBytes: number;
  /** Longest JSON text of one message in bytes; nothing longer is kept or read. */
  readonly jsonBytes: number;
  /** Values in the JSON of one message; see {@link requestFieldsMax}. */
  readonly jsonValues: number;
}

export function gatewayLimits(maxRequestBytes: number, maxTxnOps?: number): GatewayLimits {
  const messageBytes = maxRequestBytes + MESSAGE_OVERHEAD_BYTES;
  return { messageBytes, jsonBytes: JSON_FACTOR * messageBytes + JSON_SLACK_BYTES, jsonValues: requestFieldsMax(maxTxnOps) };
}
