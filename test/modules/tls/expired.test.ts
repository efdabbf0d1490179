import { expect, it } from "vitest";
import { TestAuthority } from "../../support/certificates.ts";
import { freePorts } from "../../support/free-ports.ts";
import { secureMember } from "./support.ts";

it("a single node serves with an expired peer certificate, and warns about it", async () => {
  const { cert, key } = new TestAuthority().issue({ from: -2, to: -1 });
  const listenPeerUrls = `https://127.0.0.1:${await freePorts(1)}`;
  await using member = await secureMember({ listenClientUrls: [], listenPeerUrls, peerCertFile: cert, peerKeyFile: key });
  await member.server.client.put("key", "value");
  const warning = member.lines.find(({ level, message }) => level === "warn" && message.includes("certificate has expired"));
  expect(warning?.fields.error).toContain("--peer-cert-file");
});
