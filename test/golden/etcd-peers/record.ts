/**
 * Records what members of a real etcd say to each other: `node test/golden/etcd-peers/record.ts <binary> 3.6` writes `etcd-3-6.json` beside this file. In front of
 * each peer port stands a proxy that keeps the beginnings of streams, and one message of each kind and shape.
 * The proxies of `ProcessCluster` record nothing, so this starts its members itself.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import * as http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ByteParser } from "../../../src/net/peer/etcd/byte-parser.ts";
import { decodeEtcdMessage, type EtcdMessage, encodeEtcdMessage } from "../../../src/net/peer/etcd/raft-message.ts";
import { freePorts } from "../../support/free-ports.ts";
import { etcdKind, type MemberSpec, memberFlags, postJson, ServerProcess, untilServing } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";

/** As the file has it; bytes in base64. */
export interface RecordedPeers {
  /** One of each kind and shape. */
  readonly messages: Readonly<Record<string, string>>;
  /** The beginning of a stream of appends, whole messages, with the ids at its ends. */
  readonly appends: { readonly from: string; readonly to: string; readonly bytes: string };
  /** A request with a snapshot, without its file. */
  readonly snapshot: { readonly headers: Readonly<Record<string, string>>; readonly begin: string };
}

const APPENDS_BYTES = 4000;
const [binary = "", version = ""] = process.argv.slice(2);
const directory = mkdtempSync(join(tmpdir(), "holdfast-record-"));
const kind = etcdKind(binary);
const port = await freePorts(12);
const messages = new Map<string, string>();
let appends: RecordedPeers["appends"] | undefined;
let snapshot: RecordedPeers["snapshot"] | undefined;

const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

/** What makes a difference on the wire. */
function shapeOf(message: EtcdMessage): string {
  const { type, entries, reject, context, term, index, commit } = message;
  const parts = [`type ${type}`, ...new Set(entries.map((entry) => `${entry.type}${entry.data.length === 0 ? ", empty" : ""}`))];
  if (reject) parts.push("rejected");
  if (context.length > 0) parts.push(`context of ${context.length}`);
  if (term === 0) parts.push("no term");
  if (index === 0) parts.push("no index");
  if (commit === 0) parts.push("no commit");
  return parts.join(", ");
}

function keep(bytes: Uint8Array): void {
  const shape = shapeOf(decodeEtcdMessage(bytes));
  if (!messages.has(shape)) messages.set(shape, base64(bytes));
}

function* lengthAndMessage(): Generator<number, never, Uint8Array> {
  for (;;) {
    const length = yield 8;
    keep(yield Number(Buffer.from(length).readBigUInt64BE()));
  }
}

function proxy(from: number, to: number): void {
  const server = http.createServer((request, response) => {
    const { method, url = "", headers } = request;
    const onward = http.request({ host: "127.0.0.1", port: to, method, path: url, headers }, (answer) => {
      response.writeHead(answer.statusCode ?? 500, answer.headers);
      response.flushHeaders();
      const parser = url.startsWith("/raft/stream/message/") && answer.statusCode === 200 ? new ByteParser(lengthAndMessage()) : undefined;
      const seen: Buffer[] = [];
      answer.on("data", (piece: Buffer) => {
        parser?.push(piece);
        if (url.startsWith("/raft/stream/msgapp/")) {
          seen.push(piece);
          const all = Buffer.concat(seen);
          // Where the leader sends and something has been put.
          if (all.length > APPENDS_BYTES && appends === undefined) {
            appends = { from: String(headers["x-raft-to"]), to: url.split("/").at(-1) ?? "", bytes: base64(all) };
          }
        }
        response.write(piece);
      });
      answer.on("error", () => response.destroy());
      answer.on("end", () => response.end());
    });
    onward.on("error", () => response.destroy());
    response.on("close", () => onward.destroy());
    const body: Buffer[] = [];
    request.on("data", (piece: Buffer) => {
      if (url !== "/raft/snapshot" || body.length === 0) body.push(piece);
      onward.write(piece);
    });
    request.on("end", () => {
      if (url === "/raft") keep(Buffer.concat(body));
      if (url === "/raft/snapshot" && snapshot === undefined) {
        const named = Object.entries(headers).filter(([name]) => /^(x-|content-type)/.test(name)) as [string, string][];
        const all = Buffer.concat(body);
        snapshot = { headers: Object.fromEntries(named), begin: base64(all.subarray(0, 8 + Number(all.readBigUInt64BE()))) };
      }
      onward.end();
    });
  });
  server.listen(from, "127.0.0.1");
}

const members = [0, 1, 2, 3].map((slot): MemberSpec => {
  const at = port + 3 * slot;
  proxy(at + 1, at + 2);
  return {
    name: `m${slot}`,
    clientUrl: `http://127.0.0.1:${at}`,
    peerUrl: `http://127.0.0.1:${at + 1}`,
    peerListenUrl: `http://127.0.0.1:${at + 2}`,
    dataDir: join(directory, `m${slot}`),
  };
});
const founders = members.slice(0, 3);
const initialCluster = founders.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
const flags = ["--log-level", "warn", "--snapshot-count", "100", ...(version === "3.5" ? [] : ["--snapshot-catchup-entries", "10"])];

function launch(member: MemberSpec, cluster: string, state: "new" | "existing"): ServerProcess {
  const all = [...memberFlags(member, { token: "recorded", initialCluster: cluster, state }), ...flags];
  return new ServerProcess(kind, all, join(directory, `${member.name}.log`));
}

async function call(member: MemberSpec | undefined, path: string, body: unknown): Promise<Record<string, never>> {
  const { status, text } = await postJson(member?.clientUrl ?? "", `/v3/${path}`, body);
  if (status !== 200) throw new Error(`${path}: ${text}`);
  return JSON.parse(text) as Record<string, never>;
}

async function leader(): Promise<MemberSpec> {
  return eventually("there is a leader", async () => {
    for (const member of founders) {
      const { leader: id, header } = await call(member, "maintenance/status", {});
      if (id === (header as unknown as { member_id: string }).member_id) return member;
    }
    return undefined;
  });
}

const encoded = (text: string): string => Buffer.from(text).toString("base64");

try {
  const processes = founders.map((member) => launch(member, initialCluster, "new"));
  for (const [i, member] of founders.entries()) await untilServing(processes[i] as ServerProcess, member.clientUrl);
  for (let i = 0; i < 300; i++) {
    const through = founders[i % 3];
    await call(through, "kv/put", { key: encoded(`key ${i % 20}`), value: encoded(`value ${i}`) });
    if (i % 10 === 0) await call(through, "kv/range", { key: encoded("key 1") });
  }
  const leading = await leader();
  const ids = await Promise.all(founders.map((member) => call(member, "maintenance/status", {})));
  const other = ids.map(({ header }) => (header as unknown as { member_id: string }).member_id)[leading === founders[0] ? 1 : 0];
  await call(leading, "maintenance/transfer-leadership", { targetID: other });
  // One that was away for long, and an election.
  const second = await leader();
  await processes[founders.indexOf(second)]?.kill();
  const left = founders.filter((member) => member !== second);
  await eventually("another leads", async () => {
    await call(left[0], "kv/put", { key: encoded("key"), value: encoded("value") });
    return true;
  });
  const back = launch(second, initialCluster, "new");
  await untilServing(back, second.clientUrl);
  const added = members[3] as MemberSpec;
  // The other members must have been connected for five seconds.
  await eventually("it is added", async () => {
    await call(left[0], "cluster/member/add", { peerURLs: [added.peerUrl], isLearner: true });
    return true;
  });
  const last = launch(added, `${initialCluster},${added.name}=${added.peerUrl}`, "existing");
  await eventually("it got a snapshot", async () => snapshot !== undefined && last.ending === undefined);
  await sleep(3000);
  if (appends === undefined || snapshot === undefined) throw new Error("something did not happen");
  const recorded: RecordedPeers = { messages: Object.fromEntries([...messages].sort()), appends, snapshot };
  writeFileSync(new URL(`etcd-${version.replace(".", "-")}.json`, import.meta.url), `${JSON.stringify(recorded, null, 1)}\n`);
  console.log([...messages.keys()].sort().join("\n"));
  console.log(encodeEtcdMessage(decodeEtcdMessage(Buffer.from([...messages.values()][0] ?? "", "base64"))).length);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
process.exit();
