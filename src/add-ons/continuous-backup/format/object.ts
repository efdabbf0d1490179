/**
 * Encodes and decodes one object of an archive (src/storage/formats.md, "Continuous backup"):
 * a header, compressed blocks that may be encrypted, and a SHA-256 of everything before it.
 */

import { createHash } from "node:crypto";
import { readUint32, writeUint32 } from "../../../base/bytes/big-endian.ts";
import { concatBytes, crc32, EMPTY_BYTES, equalBytes, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { Fingerprint } from "../../../server/history-identity/history-identity.ts";
import type { BlockCodec } from "../../../storage/backend/segments/codec.ts";
import type { Bucket } from "../bucket/bucket.ts";
import { ArchiveError, BucketError, DamagedObjectError, messageOf } from "../errors.ts";
import { ChunkReader } from "./chunk-reader.ts";

/** Not encrypted, because members read it to continue a timeline. Paths name complete objects. */
export interface Header {
  /** The object's own path, so that an object under another name is detected. */
  readonly path: string;
  readonly encrypted?: boolean;
  /** The object that created the parent point, or for a snapshot its own point. */
  readonly previous?: string | undefined;
  /** The newest snapshot from which this object can be reached. */
  readonly snapshot?: string | undefined;
  /** A newer snapshot whose upload had begun. It may never have been completed. */
  readonly nextSnapshot?: string | undefined;
  /** The uncompressed size of the changes since the newest snapshot began. */
  readonly changedBytes?: number;
  /** True for changes that were read from the store (see `upload/contents.ts`). */
  readonly bridge?: boolean;
  /** True if the uploader archives the deadline rows of leases. */
  readonly deadlines?: boolean;
  /** The log entry at the point's index (see `upload/evidence.ts`). */
  readonly entry?: Fingerprint | undefined;
  /** A keyed hash of the first row of the point's revision. */
  readonly row?: string | undefined;
  /** A digest of the public keys. */
  readonly recipients?: string | undefined;
  /** A digest of the cluster id, and the voters' peer URLs. */
  readonly cluster?: { readonly digest: string; readonly peerUrls: readonly string[] } | undefined;
  /** Only in a timeline's `origin` object. */
  readonly origin?: Origin;
}

/** See `lineage.ts`. */
export interface Origin {
  /** The timeline whose data this one continues. */
  readonly parent?: string | undefined;
  /**
   * The earlier timelines of which this one has all changes. Without `parent`, the list begins with
   * the parent, and also has timelines that were restored only in part.
   */
  readonly ancestors: readonly string[];
  /** Written up to 0.10.0: it has no parent, but began with a snapshot file or with `--force-new-cluster`. */
  readonly isRecovered?: boolean | undefined;
  /** Written up to 0.10.0: it comes from a restore without `--replace`, beside a current timeline. */
  readonly isGuest?: true | undefined;
  /** An operator has chosen it with `backup promote`. */
  readonly isPromoted?: true | undefined;
  /** The timelines in whose place it began, each with its last sequence at that time. */
  readonly replaces: Readonly<Record<string, number>>;
}

/** Encrypts or decrypts a stream. */
export type Cipher = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

export type Blocks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface Coding {
  readonly codec: BlockCodec;
  readonly cipher?: Cipher | undefined;
}

const MAGIC = "HFBACK01";
const DIGEST_BYTES = 32;
const HEADER_BYTES_MAX = 64 * 1024;
/** The uncompressed length, the stored length and the CRC-32 of both. */
const BLOCK_HEADER_BYTES = 12;
const CRC_BYTES = 4;
/** The compression thread gets this much in one message. */
const GROUP_BYTES = 1024 * 1024;

export async function* encodeObject(
  header: Header,
  blocks: Blocks,
  { codec, cipher }: Coding,
): AsyncGenerator<Uint8Array, void, undefined> {
  const digest = createHash("sha256");
  const json = utf8Bytes(JSON.stringify({ ...header, encrypted: cipher !== undefined }));
  let pieces = [utf8Bytes(MAGIC), uint32Bytes(json.length), json];
  let bytes = 0;
  const body = compressed(blocks, codec);
  for await (const piece of cipher?.(body) ?? body) {
    pieces.push(piece);
    bytes += piece.length;
    if (bytes < GROUP_BYTES) continue;
    const chunk = concatBytes(pieces);
    digest.update(chunk);
    yield chunk;
    pieces = [];
    bytes = 0;
  }
  for (const piece of pieces) digest.update(piece);
  yield concatBytes([...pieces, digest.digest()]);
}

async function* compressed(blocks: Blocks, codec: BlockCodec): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const group of grouped(blocks, (block) => block.length)) {
    const results = await codec.compress(group.map((block) => [block]));
    for (const [i, plain] of group.entries()) {
      const result = results[i] as Uint8Array;
      const stored = result.length < plain.length ? result : plain;
      const lengths = concatBytes([uint32Bytes(plain.length), uint32Bytes(stored.length)]);
      yield* [concatBytes([lengths, uint32Bytes(crc32(lengths))]), stored, uint32Bytes(crc32(stored))];
    }
  }
}

async function* grouped<T>(items: AsyncIterable<T> | Iterable<T>, sizeOf: (item: T) => number): AsyncGenerator<T[], void, undefined> {
  let group: T[] = [];
  let bytes = 0;
  for await (const item of items) {
    if (sizeOf(item) === 0) continue;
    group.push(item);
    bytes += sizeOf(item);
    if (bytes < GROUP_BYTES) continue;
    yield group;
    group = [];
    bytes = 0;
  }
  if (group.length > 0) yield group;
}

function uint32Bytes(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  writeUint32(bytes, 0, value);
  return bytes;
}

export interface Contents extends Coding {
  /** Nothing that this gets may take effect before `decodeObject` has resolved. */
  onBlock(block: Uint8Array): Promise<void> | void;
  /** Skips the blocks of an encrypted object if there is no cipher, instead of failing. */
  readonly mayLackKey?: boolean;
}

/**
 * Reads a whole object and verifies its checksum. Without `contents`, that needs no key.
 * @throws DamagedObjectError; ArchiveError for a missing or wrong key, or a later format; the
 * bucket's error; the error of `onBlock`
 */
export async function decodeObject(path: string, chunks: AsyncIterable<Uint8Array>, contents?: Contents): Promise<Header> {
  const check = new DigestCheck();
  const reader = new ChunkReader(check.withoutDigest(chunks));
  const outcome = await readParts(path, reader, contents).then(
    (header) => ({ header }),
    (error: unknown) => ({ error }),
  );
  // Damage can cause any error, so the checksum decides first.
  for await (const _ of reader.rest());
  if (check.failure !== undefined) throw check.failure;
  if (!check.matches) throw new DamagedObjectError(path, "is truncated or altered: its SHA-256 does not match");
  if ("error" in outcome) throw outcome.error;
  return outcome.header;
}

/** Reads a whole object. Undefined if it is missing or damaged. */
export function intactHeader(bucket: Bucket, path: string, signal: AbortSignal): Promise<Header | undefined> {
  return decodeObject(path, bucket.get(path, signal)).catch((error: unknown) => {
    if (error instanceof DamagedObjectError) return undefined;
    throw error;
  });
}

class DigestCheck {
  matches = false;
  /** The stream's error, which a cipher may have wrapped. */
  failure: unknown;

  async *withoutDigest(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    const digest = createHash("sha256");
    let held = EMPTY_BYTES;
    try {
      for await (const chunk of chunks) {
        const [before, last] = chunk.length < DIGEST_BYTES ? [EMPTY_BYTES, concatBytes([held, chunk])] : [held, chunk];
        const end = Math.max(0, last.length - DIGEST_BYTES);
        held = last.subarray(end);
        for (const piece of [before, last.subarray(0, end)]) {
          digest.update(piece);
          if (piece.length > 0) yield piece;
        }
      }
    } catch (error) {
      this.failure = error ?? new BucketError("a download failed");
      throw error;
    }
    this.matches = equalBytes(held, digest.digest());
  }
}

async function readParts(path: string, reader: ChunkReader, contents: Contents | undefined): Promise<Header> {
  const header = await readHeader(path, reader);
  if (contents === undefined) return header;
  const { codec, cipher } = contents;
  if (header.encrypted === true && cipher === undefined) {
    if (contents.mayLackKey === true) return header;
    throw new ArchiveError("the backup is encrypted: pass the file with its secret key as --identity");
  }
  const body = header.encrypted === true && cipher !== undefined ? new ChunkReader(cipher(reader.rest())) : reader;
  // The compression thread works on one group while this thread reads the next and uses the last.
  let decompressing: Promise<Uint8Array[]> = Promise.resolve([]);
  for await (const group of grouped(storedBlocks(path, body), ({ plainBytes }) => plainBytes)) {
    const ready = await decompressing;
    decompressing = decompressed(path, group, codec);
    // The next wait reports a failure.
    decompressing.catch(() => undefined);
    for (const block of ready) await contents.onBlock(block);
  }
  for (const block of await decompressing) await contents.onBlock(block);
  return header;
}

async function readHeader(path: string, reader: ChunkReader): Promise<Header> {
  const magic = utf8Text(await reader.read(MAGIC.length));
  if (/^HFBACK\d\d$/.test(magic) && magic !== MAGIC) {
    throw new ArchiveError(`${path} has format ${magic}, and this holdfast reads ${MAGIC}: use a newer holdfast`);
  }
  const length = readUint32(await reader.read(4), 0);
  if (magic !== MAGIC || !(length <= HEADER_BYTES_MAX)) throw new DamagedObjectError(path, "is not an object of a backup");
  const header = JSON.parse(utf8Text(await reader.read(length))) as Header;
  if (header.path !== path) throw new DamagedObjectError(path, `has the contents of ${header.path}`);
  return header;
}

interface StoredBlock {
  readonly bytes: Uint8Array;
  readonly plainBytes: number;
}

/** The CRCs keep damaged lengths and data from the decompressor before the SHA-256 is known. */
async function* storedBlocks(path: string, reader: ChunkReader): AsyncGenerator<StoredBlock, void, undefined> {
  const checked = (part: Uint8Array, length: number): Uint8Array => {
    const bytes = part.subarray(0, length - CRC_BYTES);
    if (part.length === length && readUint32(part, bytes.length) === crc32(bytes)) return bytes;
    throw new DamagedObjectError(path, "has a block with a wrong checksum");
  };
  for (let head = await reader.read(BLOCK_HEADER_BYTES); head.length > 0; head = await reader.read(BLOCK_HEADER_BYTES)) {
    const lengths = checked(head, BLOCK_HEADER_BYTES);
    const length = readUint32(lengths, 4) + CRC_BYTES;
    yield { bytes: checked(await reader.read(length), length), plainBytes: readUint32(lengths, 0) };
  }
}

async function decompressed(path: string, group: readonly StoredBlock[], codec: BlockCodec): Promise<Uint8Array[]> {
  const packed = group.filter(({ bytes, plainBytes }) => bytes.length < plainBytes);
  try {
    const results = await codec.decompress(
      packed.map(({ bytes }) => bytes),
      packed.map(({ plainBytes }) => plainBytes),
    );
    return group.map((block) => results[packed.indexOf(block)] ?? block.bytes);
  } catch (error) {
    throw new DamagedObjectError(path, `has a block that cannot be decompressed: ${messageOf(error)}`, { cause: error });
  }
}
