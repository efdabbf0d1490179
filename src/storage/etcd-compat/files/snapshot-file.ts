/**
 * etcd's `.snap` files. etcd 3.5 reads its members from them, 3.6 checks them, and 3.7 ignores
 * them. Their data is the v2 store as JSON, with the members under `/0` and v2 API keys under `/1`.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { crc32c } from "../../../base/bytes/crc32c.ts";
import type { Disk } from "../../../base/disk.ts";
import { hexId, type LogIndex, type MemberId } from "../../../base/ids.ts";
import type { SnapshotMetadata } from "../../../raft/entry.ts";
import { bytesOf, counterOf, fieldsOf } from "./fields.ts";
import { decodeSnapshotMetadata, encodeSnapshot, snapshotData } from "./raft-messages.ts";

export interface OldStoreMember {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** What etcd 3.5 and 3.6 look up in their old store. */
export interface OldStoreContents {
  readonly members: readonly OldStoreMember[];
  readonly removed: readonly MemberId[];
  /** Such as `3.5.0`. Undefined until the cluster has decided it. */
  readonly clusterVersion: string | undefined;
}

interface OldNode {
  readonly Path: string;
  readonly Value?: string;
  /** null: a value; an object: a directory. */
  readonly Children: Readonly<Record<string, OldNode>> | null;
}

const SNAPSHOT_FILE = /^[0-9a-f]{16}-[0-9a-f]{16}\.snap$/;
/** Events that the old store keeps for watchers. Its later writes go into a ring of this size. */
const OLD_EVENTS = 1000;

export function snapshotFileName({ index, term }: SnapshotMetadata): string {
  return `${term.toString(16).padStart(16, "0")}-${index.toString(16).padStart(16, "0")}.snap`;
}

/** The contents of a snapshot file. */
export interface EtcdSnapshot extends SnapshotMetadata, Pick<OldStoreContents, "members" | "removed"> {
  /** True if clients of the v2 API have left keys in it. */
  readonly hasV2Keys: boolean;
}

/**
 * The newest snapshot at or below `upTo` in the directory. Like etcd, this skips damaged files.
 * @throws the disk's error
 */
export async function readSnapshotFile(disk: Disk, directory: string, upTo: LogIndex): Promise<EtcdSnapshot | undefined> {
  const names = ((await disk.list(directory)) ?? []).filter((name) => SNAPSHOT_FILE.test(name));
  for (const name of names.sort().reverse()) {
    const file = await disk.open(`${directory}/${name}`);
    try {
      const snapshot = decodeSnapshotFile(await file.read(0, await file.sizeBytes()));
      if (snapshot !== undefined && snapshot.index <= upTo) return snapshot;
    } finally {
      await file.close();
    }
  }
  return undefined;
}

/** Undefined if the file is damaged. */
export function decodeSnapshotFile(file: Uint8Array): EtcdSnapshot | undefined {
  let crc = 0;
  let data: Uint8Array | undefined;
  try {
    for (const { number, value } of fieldsOf(file)) {
      if (number === 1) crc = counterOf(value);
      else if (number === 2) data = bytesOf(value);
    }
    if (data === undefined || crc32c(data) !== crc) return undefined;
    return { ...decodeSnapshotMetadata(data), ...decodeOldStore(snapshotData(data)) };
  } catch (error) {
    if (error instanceof ProtoDecodeError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** @throws SyntaxError */
function decodeOldStore(json: Uint8Array): Omit<EtcdSnapshot, keyof SnapshotMetadata> {
  const { Root } = (json.length === 0 ? {} : JSON.parse(utf8Text(json))) as { Root?: OldNode };
  const cluster = Root?.Children?.["0"]?.Children;
  const idOf = (name: string): MemberId => BigInt(`0x${name}`) as MemberId;
  const members = Object.entries(cluster?.members?.Children ?? {}).map(([id, { Children }]): OldStoreMember => {
    const raft = JSON.parse(Children?.raftAttributes?.Value ?? "{}") as { peerURLs?: string[] | null; isLearner?: boolean };
    const published = JSON.parse(Children?.attributes?.Value ?? "{}") as { name?: string; clientURLs?: string[] | null };
    return {
      id: idOf(id),
      name: published.name ?? "",
      peerUrls: raft.peerURLs ?? [],
      clientUrls: published.clientURLs ?? [],
      isLearner: raft.isLearner === true,
    };
  });
  return {
    members,
    removed: Object.keys(cluster?.removed_members?.Children ?? {}).map(idOf),
    hasV2Keys: Object.keys(Root?.Children?.["1"]?.Children ?? {}).length > 0,
  };
}

/** A snapshot file for a cluster that never used the old API. */
export function encodeSnapshotFile(snapshot: SnapshotMetadata, contents: OldStoreContents): Uint8Array {
  const data = encodeSnapshot(encodeOldStore(contents), snapshot);
  const writer = new Writer(data.length + 32);
  writer.bytes(2 * 8 + 2, data);
  writer.number(1 * 8, crc32c(data));
  return writer.copy();
}

/** The store of etcd 2 as JSON. */
export function encodeOldStore({ members, removed, clusterVersion }: OldStoreContents): Uint8Array {
  const value = (path: string, text: string): OldNode => node(path, null, text);
  const directory = (path: string, names: Readonly<Record<string, (path: string) => OldNode>>): OldNode =>
    node(path, Object.fromEntries(Object.entries(names).map(([name, make]) => [name, make(`${path === "/" ? "" : path}/${name}`)])));
  const memberNode =
    ({ name, peerUrls, clientUrls, isLearner }: OldStoreMember) =>
    (path: string): OldNode =>
      directory(path, {
        // A member that never started has no attributes.
        ...(name === "" ? {} : { attributes: (at: string) => value(at, JSON.stringify({ name, clientURLs: clientUrls })) }),
        raftAttributes: (at) => value(at, JSON.stringify({ peerURLs: peerUrls, ...(isLearner ? { isLearner } : {}) })),
      });
  const root = directory("/", {
    "0": (zero) =>
      directory(zero, {
        members: (at) => directory(at, Object.fromEntries(members.map((member) => [hexId(member.id), memberNode(member)]))),
        ...(removed.length === 0
          ? {}
          : {
              removed_members: (at: string) =>
                directory(at, Object.fromEntries(removed.map((id) => [hexId(id), (one: string) => value(one, "")]))),
            }),
        ...(clusterVersion === undefined ? {} : { version: (at: string) => value(at, clusterVersion) }),
      }),
    "1": (one) => directory(one, {}),
  });
  const queue = { Events: new Array(OLD_EVENTS).fill(null), Size: 0, Front: 0, Back: 0, Capacity: OLD_EVENTS };
  const store = {
    Root: root,
    WatcherHub: { EventHistory: { Queue: queue, StartIndex: 0, LastIndex: 0 } },
    CurrentIndex: 0,
    Stats: {},
    CurrentVersion: 2,
  };
  return utf8Bytes(JSON.stringify(store));
}

function node(path: string, children: OldNode["Children"], text = ""): OldNode {
  const times = { CreatedIndex: 0, ModifiedIndex: 0, ExpireTime: "0001-01-01T00:00:00Z" };
  return { Path: path, ...times, Value: text, Children: children };
}
