/**
 * What a member hears of the cluster whose leader streamed the recorded state: who its members are,
 * and that state.
 */
import { EtcdError, GrpcCode } from "../../src/base/errors.ts";
import type { ClusterId, MemberId } from "../../src/base/ids.ts";
import type { FetchedCluster, PeerHandlers, PeerTransport } from "../../src/net/peer/index.ts";
import type { Observed } from "./observe.ts";
import type { StateSample } from "./samples.ts";

const CHUNK_BYTES = 1000;

export class ReleasedLeader implements PeerTransport {
  readonly #state: StateSample;
  readonly #cluster: FetchedCluster;
  #handlers: PeerHandlers | undefined;

  constructor(state: StateSample, { clusterId, members }: Observed) {
    this.#state = state;
    this.#cluster = {
      clusterId: BigInt(clusterId) as ClusterId,
      // As before any of them has published itself.
      members: members.map((member) => ({ ...member, id: BigInt(member.id) as MemberId, name: "", clientUrls: [] })),
      appliedIndex: state.index,
    };
  }

  /** Resolves when the member has taken it. */
  async stream(): Promise<void> {
    const { id, estimatedBytes, from, to, term, index, indexTerm, voters, learners, bytes } = this.#state;
    if (this.#handlers === undefined) throw new Error("the member does not listen yet");
    const ids = (list: readonly string[]): MemberId[] => list.map((one) => BigInt(one) as MemberId);
    const confState = { voters: ids(voters), votersOutgoing: [], learners: ids(learners), learnersNext: [], autoLeave: false };
    const contents = Buffer.from(bytes, "base64");
    const message = {
      type: "snapshot",
      from: BigInt(from) as MemberId,
      to: BigInt(to) as MemberId,
      term,
      snapshot: { metadata: { index, term: indexTerm, confState } },
    } as const;
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < contents.byteLength; at += CHUNK_BYTES) yield contents.subarray(at, at + CHUNK_BYTES);
    }
    await this.#handlers.onSnapshot(message, chunks(), { id, sizeBytes: estimatedBytes ?? contents.byteLength });
  }

  async start(handlers: PeerHandlers): Promise<void> {
    this.#handlers = handlers;
  }
  fetchMembers(): FetchedCluster {
    return this.#cluster;
  }
  setPeers(): void {}
  send(): void {}
  sendSnapshot(): Promise<void> {
    return Promise.reject(new EtcdError("peer-unavailable", GrpcCode.Unavailable, "it only speaks"));
  }
  request(): Promise<Uint8Array> {
    return Promise.reject(new EtcdError("peer-unavailable", GrpcCode.Unavailable, "it only speaks"));
  }
  activeSince(): undefined {}
  async close(): Promise<void> {}
}
