/**
 * The snapshot for a lagging etcd member: a bbolt file, generated while it is sent from the same
 * state copy that holdfast members receive.
 */

import { copyBytes } from "../../base/bytes/bytes.ts";
import type { SnapshotInfo, SnapshotSource } from "../../net/peer/transport.ts";
import { encodeOldStore } from "../../storage/etcd-compat/files/index.ts";
import { MEMBER_ROWS, Membership } from "../state/membership.ts";
import { blobsOf } from "./backup.ts";
import { beginContents } from "./backup-contents.ts";
import type { StateCopy } from "./state-copy.ts";

export interface EtcdSourceOptions {
  readonly defer: (fn: () => void) => void;
  /** Such as `3.5.0`: what the cluster has agreed on, if it has. */
  readonly clusterVersion: string | undefined;
  /** Reports bytes consumed by the receiver. */
  onMoved(bytes: number): void;
}

export class EtcdSource implements SnapshotSource {
  readonly info: SnapshotInfo;
  readonly oldStore: Uint8Array;
  readonly #copy: StateCopy;
  readonly #options: EtcdSourceOptions;

  /** The caller keeps ownership of the copy. @throws the store's error, corruption errors */
  static async of(copy: StateCopy, options: EtcdSourceOptions): Promise<EtcdSource> {
    const { sizeBytes } = await beginContents(copy, options.clusterVersion);
    return new EtcdSource(copy, sizeBytes, options);
  }

  private constructor(copy: StateCopy, sizeBytes: number, options: EtcdSourceOptions) {
    this.#copy = copy;
    this.#options = options;
    this.info = { id: `etcd-${copy.position.index}`, sizeBytes, format: "bolt" };
    const membership = new Membership({ learnersMax: Number.POSITIVE_INFINITY });
    membership.load(copy.few(MEMBER_ROWS));
    const { clusterVersion } = options;
    this.oldStore = encodeOldStore({ members: membership.list(), removed: membership.removedIds(), clusterVersion });
  }

  async *read(offset: number): AsyncGenerator<Uint8Array, void, undefined> {
    const writer = await beginContents(this.#copy, this.#options.clusterVersion);
    let position = 0;
    for await (const blob of blobsOf(this.#copy, writer, this.#options.defer)) {
      const from = Math.max(0, offset - position);
      position += blob.length;
      if (from >= blob.length) continue;
      yield copyBytes(blob.subarray(from));
      this.#options.onMoved(blob.length - from);
    }
  }

  async close(): Promise<void> {
    // The caller closes the copy.
  }
}
