/**
 * Checks that the objects from the newest snapshot to the tail are still in the bucket.
 *
 * Each check has a bounded cost. It follows the names through the newest folders and through a few
 * older ones, in rotation, and reads a sample of the objects.
 */
import { DamagedObjectError } from "../errors.ts";
import { listObjects } from "../format/listing.ts";
import { type ArchiveObject, changesFolder, type Point, timelineOf } from "../format/names.ts";
import { decodeObject } from "../format/object.ts";
import type { UploadContext } from "./context.ts";

const NEW_FOLDERS = 2;
const OLD_FOLDERS = 2;
const READS = 16;
/** The average over all checks. A large snapshot is read when enough has been saved up. */
const READ_BYTES = 256 * 1024;

type Position = Pick<Point, "id" | "sequence">;

export class ChainCheck {
  readonly #context: UploadContext;
  /** Where the rotation through the older folders continues. */
  #next: { readonly snapshot: ArchiveObject; readonly position: Position | undefined } | undefined;
  #creditBytes = 0;

  constructor(context: UploadContext) {
    this.#context = context;
  }

  /** @throws DamagedObjectError; BucketError */
  async run(snapshot: ArchiveObject, tail: ArchiveObject): Promise<void> {
    const { deps, state } = this.#context.member;
    const seen: ArchiveObject[] = [];
    const older = await this.#follow(snapshot, tail, NEW_FOLDERS, seen);
    const from = (this.#next?.snapshot.path === snapshot.path ? this.#next.position : undefined) ?? older;
    this.#next = { snapshot, position: from && (await this.#follow(snapshot, from, OLD_FOLDERS, seen)) };
    this.#creditBytes += READ_BYTES;
    if (this.#creditBytes >= state.sizeInUse) await this.#read(snapshot);
    for (let reads = 0; reads < READS && seen.length > 0 && this.#creditBytes > 0; reads++) {
      await this.#read(seen.splice(deps.random.below(seen.length), 1)[0] as ArchiveObject);
    }
  }

  /** Follows the parents through some folders. Undefined if it has reached the snapshot. */
  async #follow(snapshot: ArchiveObject, from: Position, folders: number, seen: ArchiveObject[]): Promise<Position | undefined> {
    const { bucket, signal } = this.#context;
    const timeline = timelineOf(snapshot);
    let { id, sequence } = from;
    for (let left = folders; left > 0 && sequence > snapshot.sequence; left--) {
      const folder = changesFolder(timeline, sequence);
      const objects = new Map((await listObjects(bucket, folder, signal)).map((object) => [object.id, object]));
      for (; sequence > snapshot.sequence && changesFolder(timeline, sequence) === folder; sequence--) {
        const object = objects.get(id);
        if (object === undefined) throw new DamagedObjectError(`object ${sequence} in ${folder}`, "is missing");
        seen.push(object);
        id = object.parent;
      }
    }
    return sequence > snapshot.sequence ? { id, sequence } : undefined;
  }

  async #read({ path }: ArchiveObject): Promise<void> {
    await decodeObject(path, this.#charged(path));
  }

  async *#charged(path: string): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const chunk of this.#context.bucket.get(path, this.#context.signal)) {
      this.#creditBytes -= chunk.length;
      yield chunk;
    }
  }
}
