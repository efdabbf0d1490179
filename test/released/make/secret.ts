/** A member with a cluster secret in `data`, and certificates from that secret in `root` and `peer`. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type * as Issuing from "../../../src/net/tls/secret/issuer.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import type { SecretHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeSecuredMember(released: Released, directory: string): Promise<[PackedFiles, SecretHolds]> {
  mkdirSync(join(directory, "peer"), { recursive: true });
  const clusterSecretFile = join(directory, "secret");
  released.run("etcdutl", "secret", "generate", clusterSecretFile);
  released.run("etcdutl", "secret", "issue", "root", "--cluster-secret-file", clusterSecretFile, "--output-dir", join(directory, "root"));

  // A member keeps its certificate in memory, but presents it to the next release in an upgrade.
  const { Issuer } = await released.source<typeof Issuing>("net/tls/secret/issuer");
  const peer = new Issuer([readFileSync(clusterSecretFile, "utf8").trim()], "peer").issue({ hosts: [], uses: ["client", "server"] });
  for (const [name, text] of Object.entries({ "ca.crt": peer.ca, "tls.crt": peer.cert, "tls.key": peer.key })) {
    writeFileSync(join(directory, "peer", name), text);
  }

  const server = await released.start("secured", join(directory, "data"), released.network(), { clusterSecretFile });
  await server.ready;
  const { client } = server;
  const holds = { key: "guarded", value: "only for root" };
  await client.put(holds.key, holds.value);
  await client.auth.addUser("root", "root-pw");
  await client.auth.grantRole("root", "root");
  await client.auth.enable();
  await server.close();
  return [packFiles(directory), holds];
}
