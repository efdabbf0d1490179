/**
 * Lists changes that were found in the WAL but could not be included in the backup, one JSON line
 * each, for review or replay. `path` and `request` are in the JSON gateway's format. They are
 * omitted for changes that would mean something else if replayed.
 */
import { KvService, LeaseService, type MethodDescriptor, printJson } from "../../../api/index.ts";
import { utf8Bytes } from "../../../base/bytes/bytes.ts";
import type { Disk, DiskFile } from "../../../base/disk.ts";
import type { Entry } from "../../../raft/index.ts";
import { decodeRaftRequest, type RaftRequestKind } from "../../../server/consensus/raft-request.ts";
import { describeEntry } from "../data-directory.ts";

const METHODS = new Map<RaftRequestKind, MethodDescriptor<object, object>>([
  ["put", KvService.put],
  ["delete-range", KvService.deleteRange],
  ["txn", KvService.txn],
  ["lease-grant", LeaseService.leaseGrant],
  ["lease-revoke", LeaseService.leaseRevoke],
] as unknown as [RaftRequestKind, MethodDescriptor<object, object>][]);

/**
 * They change nothing that a backup holds, or only who the members are, which a restore decides
 * again.
 */
const WITHOUT_EFFECT: ReadonlySet<RaftRequestKind> = new Set([
  "lease-checkpoint",
  "cluster-version-set",
  "member-attributes-set",
  "downgrade-info-set",
  "auth-status",
  "authenticate",
  "auth-user-get",
  "auth-user-list",
  "auth-role-get",
  "auth-role-list",
]);

const PENDING_BYTES_MAX = 1 << 20;

export class InDoubtFile {
  readonly path: string;
  /** Changes written. */
  count = 0;
  readonly #disk: Disk;
  #file: DiskFile | undefined;
  #pending = "";
  #position = 0;

  /** The file is made with the first change. */
  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.path = path;
  }

  async add(entry: Entry): Promise<void> {
    const line = lineOf(entry);
    if (line === undefined) return;
    this.#pending += `${line}\n`;
    this.count += 1;
    if (this.#pending.length >= PENDING_BYTES_MAX) await this.#flush();
  }

  /** Everything is on disk when it resolves. */
  async close(): Promise<void> {
    if (this.#pending !== "") await this.#flush();
    await this.#file?.sync();
    await this.#file?.close();
    this.#file = undefined;
  }

  async #flush(): Promise<void> {
    this.#file ??= await this.#disk.open(this.path, { create: true });
    const bytes = utf8Bytes(this.#pending);
    this.#pending = "";
    await this.#file.write(this.#position, bytes);
    this.#position += bytes.byteLength;
  }
}

function lineOf(entry: Entry): string | undefined {
  if (entry.type === "conf-change" || entry.data.byteLength === 0) return undefined;
  const { index, term } = entry;
  const facts = `"index":${index},"term":${term},"what":${JSON.stringify(describeEntry(entry))}`;
  let request: ReturnType<typeof decodeRaftRequest>;
  try {
    request = decodeRaftRequest(entry.data);
  } catch (error) {
    // A request that this version does not know: the description says so.
    if (Error.isError(error)) return `{${facts}}`;
    throw error;
  }
  if (WITHOUT_EFFECT.has(request.kind)) return undefined;
  const method = METHODS.get(request.kind);
  if (method === undefined) return `{${facts}}`;
  return `{${facts},"path":${JSON.stringify(method.httpPaths[0])},"request":${printJson(method.request, request.body)}}`;
}
