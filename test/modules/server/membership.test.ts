/**
 * Members come and go over the JSON API; members with real listeners, logs and stores in this
 * process.
 */
import { cpSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { afterEach, beforeEach, expect, test } from "vitest";
import { EtcdError } from "../../../src/base/errors.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { loopbackUrls, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const ABC = ["a", "b", "c"];
const peerUrl = await loopbackUrls(10);

interface ListedMember {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly clientURLs?: readonly string[];
  readonly isLearner?: boolean;
}

interface Answer {
  readonly status: number;
  readonly message?: string;
  readonly member?: ListedMember;
  readonly members?: readonly ListedMember[];
  readonly kvs?: readonly { readonly value: string }[];
  readonly leader?: string;
}

const CONFIG: EtcdConfig = {
  listenClientUrls: "http://127.0.0.1:0",
  advertiseClientUrls: "http://127.0.0.1:0",
  heartbeatInterval: 50,
  electionTimeout: 500,
  strictReconfigCheck: false,
};

/** A cluster with the calls of the JSON API. */
class Members extends TestCluster {
  constructor() {
    super(ABC, { peerUrl, config: () => CONFIG });
  }

  startAmong(name: string, initial: readonly string[], more: EtcdConfig = {}): Promise<EtcdServer> {
    return this.start(name, { initialCluster: this.initialCluster(initial), ...more });
  }

  wipe(name: string): void {
    rmSync(this.directory(name), { recursive: true, force: true });
  }

  /** One request to one member. */
  async call(name: string, path: string, body: unknown = {}): Promise<Answer> {
    const response = await fetch(`${this.member(name).clientUrls[0]}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
    return { ...((await response.json()) as object), status: response.status };
  }

  async list(name: string): Promise<readonly ListedMember[]> {
    return (await this.call(name, "cluster/member/list", { linearizable: false })).members ?? [];
  }

  /** The id of a member, as the API writes it. */
  id(name: string): string {
    return String(BigInt(`0x${this.member(name).id}`));
  }

  async leaderName(): Promise<string> {
    return (await this.leader()).name;
  }

  async add(by: string, name: string, options: { isLearner?: boolean } = {}): Promise<ListedMember> {
    const { status, member, message } = await this.call(by, "cluster/member/add", { peerURLs: [this.peerUrl(name)], ...options });
    expect(message).toBeUndefined();
    expect(status).toBe(200);
    return member as ListedMember;
  }

  /** Tried again while there is no answer to it: on a busy machine leaders change by themselves. */
  put(by: string, key: string, value: string): Promise<Answer> {
    return eventually("an answer to a put", async () => {
      const answer = await this.call(by, "kv/put", { key: btoa(key), value: btoa(value) });
      return answer.status === 503 || answer.status === 504 ? undefined : answer;
    });
  }

  async get(by: string, key: string): Promise<string | undefined> {
    const value = (await this.call(by, "kv/range", { key: btoa(key) })).kvs?.[0]?.value;
    return value === undefined ? undefined : atob(value);
  }

  /** Raft's configuration and the table of members say the same on every member (BM5). */
  async expectOneView(): Promise<void> {
    const leader = await this.leaderName();
    const applied = this.member(leader).server.appliedIndex;
    for (const [name, { server }] of this.members) {
      await eventually(`${name} has applied it`, () => server.appliedIndex >= applied);
      const { confState, membership } = server.state;
      expect(confState.voters).toEqual(membership.voters().map((member) => member.id));
      expect(confState.learners).toEqual(membership.list().flatMap((member) => (member.isLearner ? [member.id] : [])));
      expect(confState.votersOutgoing).toEqual([]);
      expect(membership.list()).toEqual(this.member(leader).server.state.membership.list());
    }
  }
}

let members: Members;
beforeEach(() => {
  members = new Members();
});
afterEach(() => members.close());

async function refusalOf(call: Promise<unknown>): Promise<EtcdError> {
  const error = await call.then(
    () => new Error("it did not fail"),
    (reason: unknown) => reason,
  );
  if (!EtcdError.is(error)) throw error;
  return error;
}

test("a learner joins, is promoted and serves immediately; an original member goes; another takes its seat (BM4, BM5, BM7, BM11)", async () => {
  await members.startAll(ABC);
  await members.put("a", "k", "1");
  const added = await members.add("a", "d", { isLearner: true });
  expect(added.isLearner).toBe(true);
  const promote = (by: string): Promise<Answer> => members.call(by, "cluster/member/promote", { ID: added.ID });
  // Not started yet, so it has nothing.
  expect((await promote("a")).message).toBe("etcdserver: can only promote a learner member which is in sync with leader");
  // What is known of it stays when its URLs change.
  const other = `${members.peerUrl("d")}/`;
  await members.call("b", "cluster/member/update", { ID: added.ID, peerURLs: [other] });
  expect((await members.list("b")).find(({ ID }) => ID === added.ID)).toMatchObject({ peerURLs: [other], isLearner: true });
  await members.call("b", "cluster/member/update", { ID: added.ID, peerURLs: added.peerURLs });

  const learner = await members.startAmong("d", [...ABC, "d"], { initialClusterState: "existing" });
  await learner.ready;
  expect((await members.put("d", "k", "2")).message).toBe("etcdserver: rpc not supported for learner");
  expect((await members.call(await members.leaderName(), "maintenance/transfer-leadership", { targetID: added.ID })).message).toBe(
    "etcdserver: bad leader transferee",
  );
  await members.expectOneView();
  // Through any member; and then it serves without a moment's delay.
  const follower = ABC.find((name) => !members.member(name).isLeader) as string;
  expect((await promote(follower)).status).toBe(200);
  expect(await members.put("d", "k", "2")).toMatchObject({ status: 200 });
  expect((await promote(follower)).message).toBe("etcdserver: can only promote a learner member");
  expect((await members.list("a")).find(({ ID }) => ID === added.ID)).toMatchObject({ name: "d" });
  await members.expectOneView();

  // The leader itself goes.
  const leader = await members.leaderName();
  const gone = members.member(leader);
  const removed = await members.call("d", "cluster/member/remove", { ID: members.id(leader) });
  expect(removed.members).toHaveLength(3);
  expect((await gone.failed).failure).toBe("removed");
  await members.stop(leader);
  const rest = [...members.members.keys()];
  expect(await members.put(rest[0] as string, "k", "3")).toMatchObject({ status: 200 });
  await members.expectOneView();
  const { term } = members.member(await members.leaderName()).server;

  // Started again it learns that it is out, and disturbs nobody.
  const again = await members.startAmong(leader, ABC);
  expect((await again.failed).failure).toBe("removed");
  await members.stop(leader);
  members.wipe(leader);
  expect((await refusalOf(members.startAmong(leader, [...rest, leader], { initialClusterState: "existing" }))).message).toContain(
    "member count is unequal",
  );
  expect(members.member(await members.leaderName()).server.term).toBe(term);
  // Its id is used up; with a new one it is welcome, under its old name and URL.
  const back = await members.add(rest[0] as string, leader);
  await (await members.startAmong(leader, [...rest, leader], { initialClusterState: "existing" })).ready;
  expect(members.id(leader)).toBe(back.ID);
  expect(await members.get(leader, "k")).toBe("3");
  await members.expectOneView();
}, 60_000);

test("invalid membership changes are rejected with etcd's texts", async () => {
  await members.startAll(ABC);
  const call = async (path: string, body: unknown): Promise<string | undefined> =>
    (await members.call("a", `cluster/member/${path}`, body)).message;
  expect(await call("add", { peerURLs: [members.peerUrl("b")] })).toBe("etcdserver: Peer URLs already exists");
  expect(await call("add", { peerURLs: ["nonsense"] })).toBe("etcdserver: given member URLs are invalid");
  expect(await call("remove", { ID: "7" })).toBe("etcdserver: member not found");
  expect(await call("promote", { ID: "7" })).toBe("etcdserver: member not found");
  expect(await call("promote", { ID: members.id("b") })).toBe("etcdserver: can only promote a learner member");
  expect(await call("update", { ID: "7", peerURLs: ["http://127.0.0.1:1"] })).toBe("etcdserver: member not found");
  expect(await call("update", { ID: members.id("b"), peerURLs: [members.peerUrl("c")] })).toBe("etcdserver: Peer URLs already exists");
  await members.add("a", "d", { isLearner: true });
  expect(await call("add", { peerURLs: ["http://127.0.0.1:1"], isLearner: true })).toBe("etcdserver: too many learner members in cluster");
  await members.expectOneView();
}, 60_000);

test("with one of three dead a member can be added unless the strict check is on; with two dead nothing can be changed (BM9)", async () => {
  await members.startAll(ABC, { strictReconfigCheck: true });
  await members.stop("c");
  expect((await members.call("a", "cluster/member/add", { peerURLs: [members.peerUrl("d")] })).message).toBe(
    "etcdserver: unhealthy cluster",
  );
  for (const name of ["a", "b"]) {
    await members.stop(name);
  }
  for (const name of ["a", "b"]) await members.startAmong(name, ABC);
  await members.member("a").ready;
  const learner = await members.add("a", "d", { isLearner: true });
  await (await members.startAmong("d", [...ABC, "d"], { initialClusterState: "existing" })).ready;
  // The leader may not know yet how far it has come.
  await eventually("it is promoted", async () => (await members.call("a", "cluster/member/promote", { ID: learner.ID })).status === 200);
  expect(await members.put("d", "k", "1")).toMatchObject({ status: 200 });
  await members.expectOneView();
  await members.stop("b");
  // Two of four: no quorum, so no change; and none sneaks in later.
  const { clientUrls } = members.member("a");
  const late = fetch(`${clientUrls[0]}/v3/cluster/member/remove`, {
    method: "POST",
    body: JSON.stringify({ ID: learner.ID }),
    signal: AbortSignal.timeout(1500),
  });
  await expect(late).rejects.toThrow();
  expect(await members.list("a")).toHaveLength(4);
}, 60_000);

test("a joining member uses the newest member list, not the first response", async () => {
  await members.startAll(ABC);
  const old = await fetch(`${members.peerUrl("c")}/members`);
  const headers = Object.fromEntries(old.headers);
  const list = await old.text();
  await members.stop("c");
  await members.add("a", "d");
  // As if cut off from the others, but not from who joins.
  const c = createServer((_request, response) => response.writeHead(200, headers).end(list));
  await new Promise<void>((resolve) => c.listen(Number(new URL(members.peerUrl("c")).port), "127.0.0.1", resolve));
  try {
    await (await members.startAmong("d", ["c", "a", "b", "d"], { initialClusterState: "existing" })).ready;
    expect(await members.put("d", "k", "1")).toMatchObject({ status: 200 });
  } finally {
    c.closeAllConnections();
    await new Promise((resolve) => c.close(resolve));
  }
}, 60_000);

test("a member with a wrong token that happens to start first does not keep the others from forming their cluster", async () => {
  const wrong = await members.startAmong("c", ABC, { initialClusterToken: "another" });
  await eventually("it has a list of members to tell", () => wrong.server.state.membership.voters().length === ABC.length);
  await members.startAmong("a", ABC);
  await members.startAmong("b", ABC);
  await members.member("a").ready;
  expect(await members.put("a", "k", "1")).toMatchObject({ status: 200 });
});

test("mistakes at the start are rejected with the reason, and the others continue (BM11)", async () => {
  await members.startAll(ABC);
  await members.put("a", "k", "1");
  await members.stop("c");
  const kept = `${members.directory("c")}.kept`;
  cpSync(members.directory("c"), kept, { recursive: true });

  // A wiped directory: under the old identity it would vote without knowing what it had promised.
  members.wipe("c");
  expect((await refusalOf(members.startAmong("c", ABC))).message).toMatch(
    /^member [0-9a-f]+ has already been bootstrapped: .*add it again/,
  );
  members.wipe("c");
  expect((await refusalOf(members.startAmong("c", ABC, { initialClusterState: "existing" }))).message).toMatch(
    /^member [0-9a-f]+ has already been bootstrapped: .*add it again/,
  );
  // Another token, or other members: another cluster.
  members.wipe("c");
  expect((await refusalOf(members.startAmong("c", ABC, { initialClusterToken: "another" }))).message).toContain(
    "check --initial-cluster and",
  );
  expect((await refusalOf(members.startAmong("d", [...ABC, "d"]))).message).toMatch(
    /^cluster ID mismatch: .* --initial-cluster-state existing$/,
  );
  expect((await refusalOf(members.startAmong("c", [...ABC, "x"], { initialClusterState: "existing" }))).message).toContain(
    "member count is unequal",
  );
  expect((await refusalOf(members.startAmong("c", ["a", "b", "x"]))).message).toContain('couldn\'t find local name "c"');
  expect(
    (
      await refusalOf(
        members.startAmong("c", ABC, {
          initialCluster: `${members.initialCluster(["a", "b"])},c=http://127.0.0.1:1`,
          initialClusterState: "existing",
        }),
      )
    ).message,
  ).toMatch(/--initial-cluster|no match found/);
  // A name that another member has: its URL is not this one's.
  expect((await refusalOf(members.startAmong("c", ABC, { name: "a", initialClusterState: "existing" }))).message).toMatch(
    /initial-cluster|bootstrapped/,
  );
  // Another member's data.
  await members.stop("b");
  cpSync(members.directory("b"), members.directory("c"), { recursive: true });
  expect((await refusalOf(members.startAmong("c", ABC))).message).toMatch(
    /^the data directory is that of member [0-9a-f]+ \("b"\), but name and peer URLs/,
  );
  // A second process on the same data.
  await members.startAmong("b", ABC);
  expect((await refusalOf(members.startAmong("c", ABC, { dataDir: members.directory("b") }))).message).toMatch(
    /data directory|in use|lock/i,
  );

  members.wipe("c");
  cpSync(kept, members.directory("c"), { recursive: true });
  await (await members.startAmong("c", ABC)).ready;
  expect(await members.get("c", "k")).toBe("1");
  await members.expectOneView();
}, 60_000);
