/**
 * Members that speak TLS with each other: both sides show certificates, and one with a wrong one
 * stays outside while the others go on.
 */
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import type { EtcdConfig, EtcdServer } from "../../../src/index.ts";
import { someOf } from "../../support/amounts.ts";
import { store, TestAuthority, type TestCertificate } from "../../support/certificates.ts";
import { DEFAULT_TIMEOUTS, loopbackUrls, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { ask, type LoggedLine, recordingLogger } from "./support.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-peers-tls-"));
const authority = new TestAuthority();
const { ca } = authority;

afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

interface Member {
  readonly server: EtcdServer;
  readonly lines: LoggedLine[];
  readonly url: string;
}

/** Members in memory with a URL each; closes all at the end. */
async function withCluster(configs: readonly EtcdConfig[], run: (members: readonly Member[]) => Promise<void>): Promise<void> {
  const names = configs.map((_, i) => `m${i}`);
  await using cluster = new TestCluster(names, { peerUrl: await loopbackUrls(names.length, "https") });
  const members: Member[] = [];
  for (const [i, name] of names.entries()) {
    const lines: LoggedLine[] = [];
    const server = await cluster.start(name, { ...DEFAULT_TIMEOUTS, inMemory: true, logger: recordingLogger(lines), ...configs[i] });
    server.ready.catch(() => undefined);
    members.push({ server, lines, url: cluster.peerUrl(name) });
  }
  await run(members);
}

function showing({ cert, key }: TestCertificate): EtcdConfig {
  return { peerCertFile: cert, peerKeyFile: key, peerTrustedCaFile: ca, peerClientCertAuth: true };
}

function reasons(lines: readonly LoggedLine[]): string[] {
  return lines
    .filter(({ message }) => /^rejected connection on peer endpoint$|^lost connection to remote peer/.test(message))
    .map(({ fields }) => String(fields.error));
}

describe("members over TLS", () => {
  it("form a cluster, and reject peers without a certificate", async () => {
    await withCluster(
      [0, 1, 2].map(() => showing(authority.issue({ commonName: "member" }))),
      async (members) => {
        await Promise.all(members.map(({ server }) => server.ready));
        const [first, second, third] = members as [Member, Member, Member];
        await first.server.client.put("a", "1");
        expect((await third.server.client.get("a"))?.value).toBe("1");
        await expect(ask(`${second.url}/members`, { ca })).rejects.toThrow();
        await eventually("it is logged", () => reasons(second.lines).includes("tls: client didn't provide a certificate"));
        const { cert, key } = authority.issue();
        expect((await ask(`${second.url}/members`, { ca, cert, key })).text).toContain('"name":"m0"');
      },
    );
  });

  const own = { commonName: "member" };
  it.each(
    someOf<[string, EtcdConfig, EtcdConfig, RegExp]>([
      [
        "of another authority",
        {},
        { ...showing(new TestAuthority("foreign").issue(own)) },
        /x509: certificate signed by unknown authority/,
      ],
      [
        "for another address",
        {},
        showing(authority.issue({ ...own, hosts: ["10.9.8.7"] })),
        /^x509: certificate is valid for 10\.9\.8\.7, not 127\.0\.0\.1$/,
      ],
      [
        "for another host",
        {},
        showing(authority.issue({ ...own, hosts: ["nowhere.invalid"] })),
        /^tls: "127\.0\.0\.1" does not match any of DNSNames \["nowhere\.invalid"\]/,
      ],
      [
        "with another name",
        { peerCertAllowedCn: "member" },
        showing(authority.issue({ commonName: "intruder" })),
        /^client certificate authentication failed$/,
      ],
    ]),
  )("reject a peer whose certificate is %s, log the reason on both sides, and continue", async (what, rule, wrong, reason) => {
    const right = (): EtcdConfig => ({ ...showing(authority.issue(own)), ...rule });
    await withCluster([right(), right(), wrong], async ([first, second, third]) => {
      await Promise.all([first?.server.ready, second?.server.ready]);
      await first?.server.client.put("a", "1");
      await eventually("both name the reason", () =>
        [first, second].every((member) => reasons(member?.lines ?? []).some((text) => reason.test(text))),
      );
      // That of another authority takes the others for strangers, and hangs up itself.
      if (what !== "of another authority") {
        await eventually("the refused one knows", () => reasons(third?.lines ?? []).includes("remote error: tls: bad certificate"));
      }
      expect((await second?.server.client.get("a"))?.value).toBe("1");
      expect([third?.server.status, third?.server.leader]).toEqual(["starting", undefined]);
    });
  });

  it("use renewed certificates without a restart, and reject the revoked old ones", async () => {
    const old = authority.issue(own);
    const list = join(directory, "revoked.crl");
    writeFileSync(list, authority.revoke());
    const files = [0, 1, 2].map((i) => store(directory, `m${i}`, i === 0 ? old : authority.issue(own)));
    const configs = files.map(({ cert, key }) => ({
      ...{ peerCertFile: cert, peerKeyFile: key, peerTrustedCaFile: ca, peerCrlFile: list },
    }));
    await withCluster(configs, async (members) => {
      await Promise.all(members.map(({ server }) => server.ready));
      const [first, second] = members as [Member, Member];
      const shown = authority.issue(own);
      const serial = async (): Promise<string> => (await ask(`${first.url}/version`, { ca, cert: shown.cert, key: shown.key })).serial;
      const before = await serial();
      const next = store(directory, "next", authority.issue(own));
      renameSync(next.key, files[0]?.key ?? "");
      renameSync(next.cert, files[0]?.cert ?? "");
      writeFileSync(list, authority.revoke(old));
      expect(await serial()).not.toBe(before);
      expect((await ask(`${second.url}/version`, { ca, cert: old.cert, key: old.key })).text).toBe("tls: bad certificate");
      await eventually("it is logged", () =>
        reasons(second.lines).some((text) => /^transport: certificate serial [0-9a-f]+ revoked$/.test(text)),
      );
      await first.server.client.put("a", "2");
    });
  });

  it("encrypt with certificates that each makes for itself", async () => {
    await withCluster(
      [0, 1, 2].map((i) => ({ peerAutoTls: true, peerClientCertAuth: true, inMemory: i > 0, dataDir: join(directory, `auto${i}`) })),
      async (members) => {
        await Promise.all(members.map(({ server }) => server.ready));
        await members[1]?.server.client.put("a", "1");
        expect((await members[2]?.server.client.get("a"))?.value).toBe("1");
      },
    );
  });
});
