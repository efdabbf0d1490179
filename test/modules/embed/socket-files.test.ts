/** Members that listen at socket files, for each other and for clients. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { DEFAULT_TIMEOUTS, TestCluster } from "../../support/cluster.ts";

function health(socketPath: string): Promise<string> {
  return new Promise((resolve, reject) => {
    request({ socketPath, path: "/health" }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (piece: string) => {
        text += piece;
      });
      response.on("end", () => resolve(text));
    })
      .on("error", reject)
      .end();
  });
}

test("a cluster works over Unix sockets alone", async () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-unix-"));
  const names = ["a", "b", "c"];
  const peer = (name: string): string => `unix://${join(directory, `${name}.peer`)}`;
  const client = (name: string): string => join(directory, `${name}.client`);
  const cluster = new TestCluster(names, {
    peerUrl: peer,
    config: (name) => ({
      ...DEFAULT_TIMEOUTS,
      inMemory: true,
      listenClientUrls: `unix://${client(name)}`,
      advertiseClientUrls: undefined,
      initialAdvertisePeerUrls: undefined,
    }),
  });
  onTestFinished(async () => {
    await cluster.close();
    // An orderly end leaves none behind.
    expect(readdirSync(directory)).toEqual([]);
    rmSync(directory, { recursive: true, force: true });
  });
  const members = await cluster.startAll();
  await members[0]?.client.put("k", "v");
  expect(await members[2]?.client.get("k")).toMatchObject({ key: "k" });
  expect(members.map((member) => member.peerUrls)).toEqual(names.map((name) => [peer(name)]));
  for (const name of names) expect(await health(client(name))).toBe('{"health":"true","reason":""}');
});
