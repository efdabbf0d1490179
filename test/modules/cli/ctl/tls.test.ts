/**
 * The client tools over TLS: to holdfast and to a real etcd, both of which want certificates of
 * their clients.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { store, TestAuthority } from "../../../support/certificates.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../../support/oracle-etcd.ts";
import { etcdKind, ServerProcess } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { secureMember } from "../../tls/support.ts";
import { type RunResult, runCtl, runProgram } from "./support.ts";

const ORACLE_CTL = process.env.HOLDFAST_ORACLE_ETCDCTL;
const directory = mkdtempSync(join(tmpdir(), "holdfast-ctl-tls-"));
const authority = new TestAuthority();
const own = store(directory, "own", authority.issue({ commonName: "own" }));
const caFile = join(directory, "ca.crt");
writeFileSync(caFile, authority.ca);

afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

type Run = (words: readonly string[], environment?: Readonly<Record<string, string>>) => Promise<RunResult>;

const ours: Run = (words, environment = {}) => runCtl(words, { environment });

/** What each tool must do with a server at `127.0.0.1:port`. */
async function talk(run: Run, port: number): Promise<void> {
  const url = `https://127.0.0.1:${port}`;
  const shown = ["--cert", own.cert, "--key", own.key];
  const trusting = ["--cacert", caFile, ...shown];
  expect((await run(["--endpoints", url, ...trusting, "put", "a", "b"])).stdout.toString()).toBe("OK\n");
  // Certificates suffice as a wish for TLS; and names are checked against those in the certificate.
  for (const endpoint of [`127.0.0.1:${port}`, `https://localhost:${port}`]) {
    expect((await run(["--endpoints", endpoint, ...trusting, "get", "a"])).stdout.toString()).toBe("a\nb\n");
  }
  expect((await run(["--endpoints", url, ...shown, "--insecure-skip-tls-verify", "get", "a"])).stdout.toString()).toBe("a\nb\n");
  const variables = { ETCDCTL_ENDPOINTS: url, ETCDCTL_CACERT: caFile, ETCDCTL_CERT: own.cert, ETCDCTL_KEY: own.key };
  expect((await run(["get", "a"], variables)).stdout.toString()).toBe("a\nb\n");
  for (const [words, reason] of [
    [
      ["--endpoints", url, ...shown],
      "authentication handshake failed: tls: failed to verify certificate: x509: certificate signed by unknown authority",
    ],
    [["--endpoints", url, "--cacert", caFile], ""],
    [["--endpoints", `127.0.0.1:${port}`], ""],
  ] as const) {
    const { status, stdout, stderr } = await run([...words, "--command-timeout", "1s", "get", "a"]);
    expect([status, stdout.toString(), stderr.split("\n").at(-2)]).toEqual([1, "", "Error: context deadline exceeded"]);
    expect(stderr).toContain(reason);
  }
}

describe("holdfastctl", () => {
  it("rejects invalid or mismatched certificates before it connects", async () => {
    const other = store(directory, "other", authority.issue());
    const refused = async (...words: string[]): Promise<[number, string]> => {
      const { status, stderr } = await runCtl(["--endpoints", "https://127.0.0.1:1", "get", "a", ...words]);
      return [status, stderr];
    };
    expect(await refused("--cert", own.cert, "--key", other.key)).toEqual([128, "Error: tls: private key does not match public key\n"]);
    expect(await refused("--cacert", own.key)).toEqual([128, expect.stringMatching(/^Error: x509: /)]);
    const nothing = join(directory, "nothing");
    expect(await refused("--cacert", nothing)).toEqual([128, `Error: open ${nothing}: no such file or directory\n`]);
  });

  it("uses mutual TLS with holdfast, and trusts only the configured CAs", async () => {
    await using member = await secureMember({ certFile: own.cert, keyFile: own.key, clientCertAuth: true, trustedCaFile: caFile });
    await talk(ours, member.port);
  }, 60_000);

  it("uses TLS for any form of endpoint when verification is disabled", async () => {
    await using member = await secureMember({ certFile: own.cert, keyFile: own.key });
    const { port } = member;
    for (const endpoint of [`127.0.0.1:${port}`, `:${port}`, `localhost:${port}`, `https://:${port}`]) {
      const { stdout, stderr } = await ours([
        "--endpoints",
        endpoint,
        "--insecure-skip-tls-verify",
        "--command-timeout",
        "5s",
        "put",
        "a",
        "b",
      ]);
      expect([endpoint, stdout.toString(), stderr]).toEqual([endpoint, "OK\n", ""]);
    }
  }, 60_000);

  it("matches etcdctl, which also uses mutual TLS with holdfast", async (context) => {
    if (ORACLE_CTL === undefined) return context.skip("HOLDFAST_ORACLE_ETCDCTL does not name an etcdctl binary");
    await using member = await secureMember({ certFile: own.cert, keyFile: own.key, clientCertAuth: true, trustedCaFile: caFile });
    await talk((words, environment = {}) => runProgram(ORACLE_CTL, words, { environment }), member.port);
  }, 60_000);

  it("uses mutual TLS with etcd", async (context) => {
    if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
    const port = await freePorts(2);
    const url = `https://127.0.0.1:${port}`;
    const peer = `http://127.0.0.1:${port + 1}`;
    const flags = [
      ...["--name", "tls", "--data-dir", join(directory, "data"), "--log-level", "error"],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `tls=${peer}`],
      ...["--cert-file", own.cert, "--key-file", own.key, "--client-cert-auth", "--trusted-ca-file", caFile],
    ];
    const etcd = new ServerProcess(etcdKind(ORACLE_ETCD), flags, join(directory, "etcd.log"));
    try {
      const probe = ["--endpoints", url, "--cacert", caFile, "--cert", own.cert, "--key", own.key, "--command-timeout", "1s", "get", "x"];
      await eventually("etcd serves", async () => (await runCtl(probe)).status === 0, 30_000);
      await talk(ours, port);
    } finally {
      await etcd.stop();
    }
  }, 90_000);
});
