import { expect, it } from "vitest";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { resolveConfig } from "../../config/config.ts";
import { serviceSecrets } from "./service-secrets.ts";

const pem = (body: string): string => `-----BEGIN CERTIFICATE-----\r\n${body}\r\n-----END CERTIFICATE-----\r\n`;

it("takes the cluster secrets, also without a port", async () => {
  const secrets = ["0123456789abcdef".repeat(4), "fedcba9876543210".repeat(4)];
  const { tls } = resolveConfig({ clusterSecret: secrets.join(), listenClientUrls: [], listenPeerUrls: [] });
  expect(await serviceSecrets(tls)).toEqual(secrets);
});

it("takes each certificate of the peers' CA, however its lines end", async () => {
  const { tls } = resolveConfig({});
  const peer = { ca: { value: utf8Bytes(`# old\n${pem("AAAA\r\nBBBB")}${pem("CCCC")}`) } } as unknown as typeof tls.peer;
  expect([await serviceSecrets({ ...tls, peer }), await serviceSecrets(tls)]).toEqual([["AAAABBBB", "CCCC"], []]);
});
