/**
 * Whether the logs of the samples hold every kind of record, item and request: read from the bytes
 * as src/storage/wal/format.md describes them.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LogHolds } from "../samples.ts";

const HEADER_BYTES = 64;
const RECORDS = ["", "head", "group", "mark", "seal"];
const ITEMS = ["", "entry", "configuration change", "hard state", "snapshot marker"];
const REPLACES = " that replaces the log";

/** All that there are. */
const WANTED = [...RECORDS.slice(1), ...ITEMS.slice(1), `snapshot marker${REPLACES}`];

/**
 * Requests that members write into their logs: the first word of what `wal inspect` says, of
 * configuration changes the method.
 */
const REQUESTS = [
  ...["put", "delete-range", "txn", "compaction", "lease-grant", "lease-revoke", "lease-checkpoint", "alarm"],
  ...["cluster-version-set", "member-attributes-set", "downgrade-info-set"],
  ...["auth-enable", "auth-disable", "auth-status", "authenticate"],
  ...["auth-user-add", "auth-user-delete", "auth-user-get", "auth-user-change-password", "auth-user-list"],
  ...["auth-user-grant-role", "auth-user-revoke-role"],
  ...["auth-role-add", "auth-role-delete", "auth-role-get", "auth-role-list", "auth-role-grant-permission", "auth-role-revoke-permission"],
  ...["method=add-voter", "method=add-learner", "method=remove", "method=update"],
];

function kindsIn(log: Buffer): Set<string> {
  const found = new Set<string>();
  for (let at = 0; log.toString("latin1", at, at + 4) === "HFW1";) {
    const length = log.readUInt32LE(at + 16);
    const record = RECORDS[log.readUInt32LE(at + 20)] as string;
    found.add(record);
    const payload = log.subarray(at + HEADER_BYTES, at + HEADER_BYTES + length);
    for (let item = 0; record === "group" && item < payload.byteLength;) {
      const kind = payload.readUInt32LE(item + 4);
      found.add(`${ITEMS[kind & 0xff]}${kind >> 8 === 0 ? "" : REPLACES}`);
      item += 8 + payload.readUInt32LE(item);
    }
    at += HEADER_BYTES + (length === 0 ? 0 : Math.ceil((length + 1) / 8) * 8);
  }
  return found;
}

/** @throws Error that names what is missing */
export function checkKinds(directories: readonly string[], logs: readonly LogHolds[]): void {
  const segments = directories.flatMap((directory) =>
    readdirSync(directory)
      .filter((name) => name.endsWith(".wal"))
      .map((name) => join(directory, name)),
  );
  const records = new Set(segments.flatMap((path) => [...kindsIn(readFileSync(path))]));
  const requests = new Set(logs.flatMap(({ list }) => (list as readonly { what: string }[]).map(({ what }) => what.split(" ", 1)[0])));
  const missing = [...WANTED.filter((kind) => !records.has(kind)), ...REQUESTS.filter((kind) => !requests.has(kind))];
  if (missing.length > 0) throw new Error(`no sample's log holds: ${missing.join(", ")}`);
}
