/**
 * Members that find their place by themselves, in one process. `test/modules/cli/join.test.ts` has
 * the same as real processes, and the rest of a StatefulSet's life.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { startInCluster } from "../../../src/embed/start-in-cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { postJson } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const root = mkdtempSync(join(tmpdir(), "holdfast-place-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

type Started = Awaited<ReturnType<typeof startInCluster>>;

it("two founders form a cluster, and one that has left joins again under a new id", { timeout: 180_000 }, async () => {
  const port = await freePorts(4);
  const client = (at: number): string => `http://127.0.0.1:${port + 2 * at}`;
  const peer = (at: number): string => `http://127.0.0.1:${port + 2 * at + 1}`;
  const founders = [0, 1].map(peer);
  const start = (at: number): Promise<Started> =>
    startInCluster(
      {
        ...{ name: `m${at}`, dataDir: join(root, `m${at}`), listenClientUrls: [client(at)], listenPeerUrls: [peer(at)] },
      },
      {},
      { founders, bootstrap: true },
    );
  const members = async (): Promise<{ ID: string; name: string; isLearner?: boolean }[]> =>
    JSON.parse((await postJson(client(0), "/v3/cluster/member/list", {})).text).members;
  const untilTwoVote = (): Promise<string> =>
    eventually("both vote", async () => {
      const found = await members();
      const second = found.find(({ name }) => name === "m1");
      return found.length === 2 && found.every(({ isLearner }) => isLearner !== true) && second?.ID;
    });

  const started = await Promise.all([start(0), start(1)]);
  const [first] = started;
  let [, second] = started;
  try {
    const id = await untilTwoVote();
    await eventually("a put", async () => (await postJson(client(1), "/v3/kv/put", { key: "YQ==", value: "YQ==" })).status === 200);
    expect(await second.handOver?.("leave", 60_000)).toBe(true);
    await second.close();
    await eventually("only the first is left", async () => (await members()).map(({ name }) => name).join() === "m0");
    second = await start(1);
    await second.ready;
    expect(await untilTwoVote()).not.toBe(id);
    await eventually(
      "the key is there",
      async () => JSON.parse((await postJson(client(1), "/v3/kv/range", { key: "YQ==" })).text).count === "1",
    );
  } finally {
    await Promise.all([first.close(), second.close()]);
  }
});

it("a founder that lost its data joins the members that are left; alone it founds a cluster with other ids", {
  timeout: 180_000,
}, async () => {
  const port = await freePorts(6);
  const client = (at: number): string => `http://127.0.0.1:${port + 2 * at}`;
  const peer = (at: number): string => `http://127.0.0.1:${port + 2 * at + 1}`;
  const directory = (at: number): string => join(root, `n${at}`);
  const start = (at: number): Promise<Started> =>
    startInCluster(
      { name: `n${at}`, dataDir: directory(at), listenClientUrls: [client(at)], listenPeerUrls: [peer(at)] },
      {},
      // The first lists only itself, as it does until its restart in a cluster that has grown.
      { founders: (at === 0 ? [0] : [0, 1, 2]).map(peer), ephemeral: true, bootstrap: true },
    );
  const put = (at: number): Promise<{ cluster_id: string; member_id: string }> =>
    eventually("a put", async () => JSON.parse((await postJson(client(at), "/v3/kv/put", { key: "YQ==" })).text).header);
  const running = await Promise.all([0, 1, 2].map(start));
  const restartFounderEmpty = async (): Promise<void> => {
    await running[0]?.close();
    rmSync(directory(0), { recursive: true });
    running[0] = await start(0);
  };
  try {
    const [before] = await Promise.all([0, 1, 2].map(put));
    await restartFounderEmpty();
    const after = await put(0);
    expect(after.cluster_id).toBe(before?.cluster_id);
    expect(after.member_id).not.toBe(before?.member_id);

    await Promise.all(running.map((member) => member.close()));
    await restartFounderEmpty();
    expect((await put(0)).cluster_id).not.toBe(before?.cluster_id);
  } finally {
    await Promise.all(running.map((member) => member.close()));
  }
});

it("a voter that leaves for good waits out a time without a leader", { timeout: 180_000 }, async () => {
  const port = await freePorts(4);
  const url = (at: number): string => `http://127.0.0.1:${port + at}`;
  const start = (at: number): Promise<Started> =>
    startInCluster(
      { name: `w${at}`, dataDir: join(root, `w${at}`), listenPeerUrls: [url(at)], listenClientUrls: [url(2 + at)] },
      {},
      { founders: [url(0), url(1)], bootstrap: true },
    );
  const members = await Promise.all([start(0), start(1)]);
  try {
    await Promise.all(members.map(({ ready }) => ready));
    await members[0].close();
    await eventually("there is no leader", () => members[1].leader === undefined);
    const leaving = members[1].handOver?.("leave", 120_000);
    // Longer than a member waits that will return.
    await sleep(6000);
    members[0] = await start(0);
    expect(await leaving).toBe(true);
    await members[1].close();
    await eventually("a put", async () => (await postJson(url(2), "/v3/kv/put", { key: "YQ==" })).status === 200);
  } finally {
    await Promise.all(members.map((member) => member.close()));
  }
});
