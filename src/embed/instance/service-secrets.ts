/** Finds what a replica must share with a service in order to inherit its backup. */
import { readFile } from "node:fs/promises";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { ResolvedConfig } from "../../config/index.ts";

const CERTIFICATE = /(?<=-----BEGIN CERTIFICATE-----)[^-]+/g;

/** The cluster secrets, or else the certificates of the peers' CA. Either has several during a rotation. */
export async function serviceSecrets({ peer, client }: ResolvedConfig["tls"]): Promise<readonly string[]> {
  const [secrets, ca] = [peer?.secrets ?? client?.secrets, peer?.ca?.value];
  if (secrets !== undefined || ca === undefined) return secrets ?? [];
  const pem = utf8Text(typeof ca === "string" ? await readFile(ca) : ca);
  return (pem.match(CERTIFICATE) ?? []).map((base64) => base64.replace(/\s/g, ""));
}
