/** Two members and their clients at fe80::1. Runs in a network namespace that has this address. */
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, httpJson } from "../../../src/client/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { TestAuthority } from "../../support/certificates.ts";

const scheme = process.argv[2];
const url = (port: number, host = "fe80::1%25lo"): string => `${scheme}://[${host}]:${port}`;
const authority = new TestAuthority();
const { ca } = authority;
const { cert, key } = authority.issue({ hosts: ["fe80::1"] });
const files = { certFile: cert, keyFile: key, peerCertFile: cert, peerKeyFile: key, peerTrustedCaFile: ca, peerClientCertAuth: true };

const members = await Promise.all(
  [2380, 2480].map((port) =>
    startEtcd({
      ...{ name: `m${port}`, inMemory: true, initialCluster: `m2380=${url(2380)},m2480=${url(2480)}`, ...(scheme === "https" && files) },
      ...{ listenPeerUrls: url(port, "::"), initialAdvertisePeerUrls: url(port) },
      ...{ listenClientUrls: url(port - 1, "::"), advertiseClientUrls: url(port - 1) },
    }),
  ),
);
for (const transport of [grpc(), httpJson()]) {
  await using client = createClient({ endpoints: [url(2379)], transport, tls: { ca } });
  console.log((await client.put("key", "value", { timeoutMs: 20_000 })).revision);
}
await Promise.all(members.map((member) => member.close()));
