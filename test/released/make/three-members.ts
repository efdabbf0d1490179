/**
 * Three members of one cluster. The third joined as a learner when the log was already cut, so that
 * it got the state of the leader, which is kept as it was streamed; then it was promoted.
 */
import type { EtcdConfig, EtcdServer } from "../../../src/index.ts";
import type { MemoryNetwork, PeerTransport, SnapshotInfo } from "../../../src/net/peer/index.ts";
import type { SnapshotRequest } from "../../../src/raft/index.ts";
import { eventually } from "../../support/waiting.ts";
import { base64, call } from "../json-api.ts";
import { memberConfig, peerUrl } from "../member-config.ts";
import { type Observed, observe } from "../observe.ts";
import type { Released } from "./released.ts";

export const THREE = ["a", "b", "c"] as const;

interface Streamed {
  readonly message: SnapshotRequest;
  readonly info: SnapshotInfo;
  readonly bytes: Uint8Array;
}

export interface StreamedState extends Streamed {
  readonly holds: Observed;
}

export async function makeThreeMembers(released: Released, directoryOf: (name: string) => string): Promise<StreamedState> {
  const network = released.network();
  const streamed: Streamed[] = [];
  const start = (name: string, others: readonly string[], more: EtcdConfig = {}): Promise<EtcdServer> =>
    released.start(name, directoryOf(name), network, {
      ...memberConfig(name, directoryOf(name), others),
      snapshotCount: 10,
      snapshotCatchupEntries: 5,
      strictReconfigCheck: false,
      transport: () => listening(network, (state) => streamed.push(state)),
      ...more,
    });
  const servers = await Promise.all([start("a", ["b"]), start("b", ["a"])]);
  await Promise.all(servers.map((server) => server.ready));
  const leader = servers.find((server) => server.isLeader) ?? servers[0];
  const url = leader.clientUrls[0] as string;
  const put = (key: string, value: string, lease = "0"): Promise<unknown> =>
    call(url, "/v3/kv/put", { key: base64(key), value: base64(value), lease });

  await call(url, "/v3/lease/grant", { ID: "9", TTL: "1000000000" });
  for (let i = 0; i < 8; i += 1) await put(`early/${i % 4}`, `${i}`, "9");
  for (let i = 0; i < 30; i += 1) await put(`late/${i % 10}`, `${i}`);
  await call(url, "/v3/kv/compaction", { revision: "20", physical: true });

  const { member } = await call<{ member: { ID: string } }>(url, "/v3/cluster/member/add", { peerURLs: [peerUrl("c")], isLearner: true });
  const joined = await start("c", ["a", "b"], { initialClusterState: "existing" });
  await joined.ready;
  const state = streamed.at(-1);
  if (state === undefined) throw new Error("the log sufficed");
  // Learners only answer what need not be the newest, so the others tell what it holds: nothing has
  // changed since.
  const holds = await observe(url);
  await eventually(
    "the learner can be promoted",
    async () => {
      await call(url, "/v3/cluster/member/promote", { ID: member.ID });
      return true;
    },
    20_000,
  );
  for (let i = 0; i < 3; i += 1) await put(`last/${i}`, `${i}`, "9");
  await Promise.all([...servers, joined].map((server) => server.close()));
  return { ...state, holds };
}

/** Keeps what a leader streams. */
function listening(network: MemoryNetwork, onState: (state: Streamed) => void): PeerTransport {
  const transport = network.transport();
  const send = transport.sendSnapshot.bind(transport);
  transport.sendSnapshot = async (message, source, signal) => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of source.read(0)) chunks.push(chunk.slice());
    onState({ message, info: source.info, bytes: Buffer.concat(chunks) });
    await send(message, source, signal);
  };
  return transport;
}
