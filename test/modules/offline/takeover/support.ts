/**
 * Data directories of real etcds, recorded (test/golden/etcd-data), for tests that run where there
 * is no etcd.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { onTestFinished } from "vitest";
import { type EtcdServer, startEtcd } from "../../../../src/embed/start-etcd.ts";
import { BoltFile } from "../../../../src/storage/etcd-compat/bolt/reader.ts";
import { BoltWriter } from "../../../../src/storage/etcd-compat/bolt/writer.ts";
import { readPacked, type Unpacked, unpackInto } from "../../../support/packed-directory.ts";

/** What its clients saw when the etcd was started again. */
export type Seen = Readonly<Record<string, unknown>>;

const RECORDED = new URL("../../../golden/etcd-data/", import.meta.url);
export const VERSIONS = readdirSync(RECORDED)
  .filter((name) => name.endsWith(".json"))
  .map((name) => name.slice("etcd-".length, -".json".length).replace("-", "."));

/** Of the zeros that etcd had reserved behind its log some suffice. */
export function recorded(version: string): Unpacked<Seen> {
  const { facts, files } = readPacked<Seen>(fileURLToPath(new URL(`etcd-${version.replace(".", "-")}.json`, RECORDED)));
  const shorter = files.map((file) => (file.path.endsWith(".wal") ? { ...file, bytes: file.begin.length + RESERVED_BYTES } : file));
  return { facts, files: shorter };
}

const RESERVED_BYTES = 65_536;

export function scratch(): string {
  const path = mkdtempSync(join(tmpdir(), "holdfast-takeover-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

/** The recorded data in a directory of its own. */
export function etcdData(version: string): { readonly dataDir: string; readonly seen: Seen } {
  const dataDir = join(scratch(), "data");
  return { dataDir, seen: unpackInto(dataDir, recorded(version)) };
}

/** A member in this process that clients reach over a port of the system's choice. */
export async function start(dataDir: string, more: { readonly walDir?: string } = {}): Promise<EtcdServer & { readonly url: string }> {
  const server = await startEtcd({
    name: "alone",
    dataDir,
    listenClientUrls: ["http://127.0.0.1:0"],
    listenPeerUrls: [],
    bcryptCost: 4,
    ...more,
  });
  onTestFinished(() => server.close());
  await server.ready;
  return Object.assign(server, { url: server.clientUrls[0] as string });
}

/**
 * Everything in a directory: contents of small files; when the large ones were written, and how
 * long they are.
 */
export function stateOf(directory: string): Readonly<Record<string, string>> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).map((entry) => {
    const path = join(entry.parentPath, entry.name);
    const { size, mtimeMs } = statSync(path);
    const content = size > LARGE_BYTES ? `${size} ${mtimeMs}` : entry.isFile() ? readFileSync(path, "base64") : "directory";
    return [path.slice(directory.length), content];
  });
  return Object.fromEntries(files) as Record<string, string>;
}

const LARGE_BYTES = 1_000_000;

/** Writes the database again with other records in it. */
export async function alterDatabase(path: string, alter: (bucket: string, pairs: Map<string, string>) => void): Promise<void> {
  writeFileSync(path, await altered(readFileSync(path), alter));
}

/** As small as it can be. */
export async function altered(bytes: Uint8Array, alter: (bucket: string, pairs: Map<string, string>) => void): Promise<Uint8Array> {
  const file = await BoltFile.open({ sizeBytes: bytes.length, read: async (at, length) => bytes.subarray(at, at + length) });
  const buckets = new Map<string, readonly (readonly [Uint8Array, Uint8Array])[]>();
  for (const name of file.bucketNames) {
    const pairs = new Map(
      (await file.pairs(name, bytes.length)).map((pair) => pair.map((one) => Buffer.from(one).toString("latin1")) as [string, string]),
    );
    alter(name, pairs);
    const sorted = [...pairs].sort(([a], [b]) => (a < b ? -1 : 1));
    buckets.set(
      name,
      sorted.map(([key, value]) => [Buffer.from(key, "latin1"), Buffer.from(value, "latin1")] as const),
    );
  }
  const writer = new BoltWriter(buckets, []);
  const { freeBytes, root } = writer.finish();
  return Buffer.concat([...writer.take(), new Uint8Array(freeBytes), root]);
}
