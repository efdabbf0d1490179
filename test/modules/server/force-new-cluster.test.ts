/** `--force-new-cluster` where it would remove members that are running. */

import { cpSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { afterEach, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { eventually, sleep } from "../../support/waiting.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

const IDENTITY_FILES: Record<string, (path: string) => void> = {
  intact: () => undefined,
  damaged: (path) => writeFileSync(path, "damaged"),
  missing: (path) => rmSync(path),
  "missing, and the store rebuilt": (path) => {
    for (const lost of [path, `${dirname(path)}/snap/db`]) rmSync(lost, { recursive: true });
  },
};

it.each(Object.keys(IDENTITY_FILES))(
  "a forced member leaves a quorum running, also after a restart with its identity file %s",
  async (state) => {
    cluster = await startCluster(["a", "b", "c"]);
    for (const forceNewCluster of [true, false, false]) {
      await cluster.stop("a");
      if (!forceNewCluster) IDENTITY_FILES[state]?.(`${cluster.directory("a")}/member/identity`);
      const forced = await cluster.start("a", { forceNewCluster });
      await forced.ready;
      expect(forced.server.state.membership.list()).toHaveLength(1);
    }
    // A member that learns of its removal exits after one second.
    await sleep(1500);
    expect(cluster.member("b").status).not.toBe("failed");
    await eventually("a write without a", () => put(cluster.member("b"), "key", "new"));
    expect(await get(cluster.member("a"), "key")).toBeUndefined();
  },
);

it("a forced member leaves the old quorum running after its new cluster has healed it", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  await cluster.stop("a");
  const forced = await cluster.start("a", { forceNewCluster: true, strictReconfigCheck: false });
  await forced.ready;
  let initialCluster = "a=http://a.test:2380";
  for (const name of ["d", "e"]) {
    const url = `http://${name}.test:2380`;
    await forced.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: [url] }), {});
    initialCluster += `,${name}=${url}`;
    await (await cluster.start(name, { initialCluster, initialClusterState: "existing" })).ready;
  }
  await cluster.stop("a");
  rmSync(`${cluster.directory("a")}/member/wal`, { recursive: true });
  for (const start of ["healing", "restart"]) {
    await (await cluster.start("a")).ready;
    await sleep(1500);
    expect(cluster.member("b").status, start).not.toBe("failed");
    await cluster.stop("a");
  }
});

it("--force-new-cluster stops members that had no quorum", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  await Promise.all(["a", "b"].map((name) => cluster.stop(name)));
  await (await cluster.start("a", { forceNewCluster: true })).ready;
  await cluster.start("b");
  for (const name of ["b", "c"]) expect(await cluster.member(name).failed).toMatchObject({ failure: "removed" });
});

it("copies of running members wait in quarantine, and --force-new-cluster continues from one", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  const walOf = (name: string): string => `${cluster.directory(name)}/member/wal`;
  for (const name of cluster.names) cpSync(walOf(name), `${walOf(name)}.copy`, { recursive: true });
  for (const member of cluster.members.values()) await eventually("a write", () => put(member, "key", "during the copy"));
  await Promise.all(cluster.names.map((name) => cluster.stop(name)));
  for (const name of cluster.names) {
    rmSync(walOf(name), { recursive: true });
    renameSync(`${walOf(name)}.copy`, walOf(name));
    expect((await cluster.start(name)).server.outage).toContain("being healed");
  }
  await Promise.all(cluster.names.map((name) => cluster.stop(name)));
  for (const forceNewCluster of [true, false]) {
    await (await cluster.start("a", { forceNewCluster })).ready;
    expect(await get(cluster.member("a"), "key")).toBe("during the copy");
    await cluster.stop("a");
  }
  rmSync(walOf("b"), { recursive: true });
  await cluster.start("b");
  await cluster.stop("b");
  await expect(cluster.start("b", { forceNewCluster: true })).rejects.toThrow("so it is incomplete");
});

it("a restart in process does not remove the members that were added since", async () => {
  cluster = await startCluster(["a"]);
  await cluster.stop("a");
  const disk = new FailingDisk();
  const forced = await cluster.start("a", { forceNewCluster: true, disk });
  await forced.ready;
  await forced.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"], isLearner: true }), {});
  disk.full = true;
  await expect(put(forced, "key", "lost")).rejects.toThrow();
  await eventually("the member waits for space", () => forced.status === "waiting");
  disk.full = false;
  await eventually("the member is ready again", () => forced.status === "ready");
  expect(forced.server.state.membership.list()).toHaveLength(2);
});

it("a member without its identity file still reports the removal of members that had no quorum", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  for (const name of ["a", "b", "c"]) await cluster.stop(name);
  await (await cluster.start("a", { forceNewCluster: true })).ready;
  await cluster.stop("a");
  rmSync(`${cluster.directory("a")}/member/identity`);
  await (await cluster.start("a")).ready;
  expect(await (await cluster.start("b")).failed).toMatchObject({ failure: "removed" });
});
