/** Members with a backup are upgraded from the previous release and rolled back while their bucket is down. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { setBucket } from "../modules/recovery/support.ts";
import { prepareBuild, SERVER } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { holdfastutl } from "../support/operator.ts";
import { holdfastKind, type ServerKind, ServerProcess, untilServing } from "../support/server-process.ts";
import { eventually } from "../support/waiting.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedServer } from "./checkout.ts";

const DEADLINE_MS = 90_000;

test.for([
  ["a single member", 1, false],
  ["members with etcd's flags", 3, false],
  ["replicas", 3, true],
] as const)("%s: an outage of the bucket stops no upgrade or rollback", { timeout: 600_000 }, async ([, size, joins], context) => {
  const released = releasedServer(RELEASED_CHECKOUT ?? context.skip(RELEASED_MISSING));
  prepareBuild();
  const [root, firstPort] = [mkdtempSync(join(tmpdir(), "holdfast-outage-")), await freePorts(2 * size)];
  const backupUrl = pathToFileURL(join(root, "bucket")).href;
  const members = Array.from({ length: size }, (_, at) => ({
    name: `m${at}`,
    clientUrl: `http://127.0.0.1:${firstPort + 2 * at}`,
    peerUrl: `http://127.0.0.1:${firstPort + 2 * at + 1}`,
  }));
  const running = new Map<string, ServerProcess>();
  context.onTestFinished(async () => {
    await Promise.all(running.values().map((server) => server.kill()));
    rmSync(root, { recursive: true, force: true });
  });
  const cluster = joins
    ? ["join", members.map(({ peerUrl }) => peerUrl).join()]
    : ["--initial-cluster", members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()];
  const start = async ({ name, clientUrl, peerUrl }: (typeof members)[number], kind: ServerKind): Promise<void> => {
    const flags = [
      ...[...cluster, "--name", name, "--data-dir", join(root, name), "--backup-url", backupUrl, "--backup-flush-timeout", "1s"],
      ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
      ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
    ];
    const server = new ServerProcess(kind, flags, join(root, `${name}.log`));
    running.set(name, server);
    await untilServing(server, clientUrl, DEADLINE_MS);
  };
  await using client = createClient({ endpoints: members.map(({ clientUrl }) => clientUrl) });
  let revision = 0;
  const write = async (): Promise<void> => {
    ({ revision } = await client.put("key", "value", { retry: "always", timeoutMs: DEADLINE_MS }));
  };
  const untilBackedUp = async (): Promise<void> => {
    const restore = ["backup", "restore", backupUrl, "--to-revision", String(revision)];
    await eventually(
      "the backup has the write",
      () => holdfastutl([...restore, "--data-dir", mkdtempSync(join(root, "restored-"))]),
      DEADLINE_MS,
    );
  };
  const untilAllVote = (): Promise<boolean> =>
    eventually("all vote", async () => (await client.cluster.members()).filter(({ isLearner }) => !isLearner).length === size, DEADLINE_MS);

  setBucket({ root }, "up");
  await Promise.all(members.map((member) => start(member, released)));
  await write();
  await untilBackedUp();
  for (const kind of [holdfastKind(SERVER), released]) {
    setBucket({ root }, "down");
    for (const member of members) {
      await untilAllVote();
      await running.get(member.name)?.stop();
      await start(member, kind);
      await write();
    }
    setBucket({ root }, "up");
    await untilBackedUp();
  }
  expect((await client.get("key"))?.modRevision).toBe(revision);
});
