/**
 * A static pod as kubeadm writes it, in which nothing changes but the image: the flags of both
 * generations, and the probes.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it, onTestFinished } from "vitest";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { store, TestAuthority } from "../../../support/certificates.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { setCredentials } from "../../../support/requests.ts";
import { holdfastKind, postJson, ServerProcess } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { etcdData } from "./support.ts";

const TEST_MS = 120_000;

beforeAll(prepareBuild, TEST_MS);

it("starts with the flags of etcd's static pod, and serves its probes", { timeout: TEST_MS }, async () => {
  const { dataDir } = etcdData("3.5");
  const pki = join(dataDir, "..");
  const authority = new TestAuthority();
  const credentials = { ca: authority.ca, ...authority.issue() };
  const { cert, key } = store(pki, "server", credentials);
  const ca = join(pki, "ca.crt");
  writeFileSync(ca, authority.ca);
  const port = await freePorts(3);
  const [client, peer, metrics] = [`https://127.0.0.1:${port}`, `https://127.0.0.1:${port + 1}`, `http://127.0.0.1:${port + 2}`];
  setCredentials(client, credentials);
  const flags = [
    `--advertise-client-urls=${client}`,
    `--cert-file=${cert}`,
    "--client-cert-auth=true",
    `--data-dir=${dataDir}`,
    "--experimental-initial-corrupt-check=true",
    "--experimental-watch-progress-notify-interval=5s",
    "--feature-gates=InitialCorruptCheck=true",
    "--watch-progress-notify-interval=5s",
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=node=${peer}`,
    `--key-file=${key}`,
    `--listen-client-urls=${client}`,
    `--listen-metrics-urls=${metrics}`,
    `--listen-peer-urls=${peer}`,
    "--name=node",
    `--peer-cert-file=${cert}`,
    "--peer-client-cert-auth=true",
    `--peer-key-file=${key}`,
    `--peer-trusted-ca-file=${ca}`,
    "--snapshot-count=10000",
    `--trusted-ca-file=${ca}`,
  ];
  const member = new ServerProcess(holdfastKind(SERVER), flags, join(pki, "log"));
  onTestFinished(async () => void (await member.stop()));
  // Its recorded data has the alarm NOSPACE.
  for (const path of ["/readyz", "/livez", "/health?exclude=NOSPACE&serializable=true"]) {
    await eventually(`${path} is well`, async () => {
      if (member.ending !== undefined) throw new Error(member.output().slice(-2000));
      return (await fetch(`${metrics}${path}`)).status === 200;
    });
  }
  // The users are there.
  expect((await postJson(client, "/v3/kv/range", { key: "AA==" })).text).toContain("user name is empty");
});
