/** The `secret` option. The build for browsers replaces this file. */
import { readSecrets } from "../base/net/cluster-secret.ts";
import { InvalidUseError } from "./errors.ts";
import type { ClientTls } from "./transports/tls.ts";

interface Destination {
  readonly endpoints: readonly string[];
  readonly tls?: ClientTls | undefined;
}

/** A client with a secret never sends plaintext over the network. @throws InvalidUseError */
export function withSecret({ endpoints, tls = {} }: Destination, secret: unknown): Destination {
  const secrets = readSecrets(secret);
  const { serverName, ...others } = tls;
  if (typeof secrets === "string") throw new InvalidUseError(`secret ${secrets}`);
  if (Object.values(others).some((value) => value !== undefined))
    throw new InvalidUseError("secret provides the certificates, so tls can only have serverName");
  return { endpoints: endpoints.map((url) => url.replace(/^(http:\/\/|(?!\w+:\/))/i, "https://")), tls: { secrets, serverName } };
}
