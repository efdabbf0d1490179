/** Parses and validates the page's WebSocket messages. */
import type { SocketRequest } from "../../ui/contract.ts";

const RANGES_MAX = 4;

/** Returns undefined for an invalid message. A call's body is validated by its handler. */
export function readRequest(data: Buffer): SocketRequest | undefined {
  let request: Partial<Record<string, unknown>>;
  try {
    request = Object(JSON.parse(data.toString("utf8"))) as typeof request;
  } catch {
    return undefined;
  }
  return isCount(request.id) && request.id < 2 ** 31 && hasItsFields(request) ? (request as SocketRequest) : undefined;
}

function hasItsFields({ type, name, seen, prefix, revision, valueBytes, ranges }: Partial<Record<string, unknown>>): boolean {
  switch (type) {
    case "call":
      return typeof name === "string" && (seen === undefined || isCount(seen));
    case "watch":
      return (
        typeof prefix === "string" && (revision === undefined || isRevision(revision)) && (valueBytes === undefined || isCount(valueBytes))
      );
    case "show":
      return Array.isArray(ranges) && ranges.length <= RANGES_MAX && ranges.every(isRange) && isRevision(revision);
    default:
      return type === "cancel";
  }
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= 0;
}

function isRevision(value: unknown): boolean {
  return typeof value === "string" && /^\d{1,15}$/.test(value);
}

function isRange(value: unknown): boolean {
  return Array.isArray(value) && value.length === 2 && value.every((one) => typeof one === "string");
}
