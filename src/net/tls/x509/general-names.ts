/** Subject alternative names: hosts, addresses, mailboxes and URIs (RFC 5280 section 4.2.1.6). */
import { latin1Text } from "../../../base/bytes/bytes.ts";
import { isAscii } from "./attribute-text.ts";
import { DerError, DerReader, Tag } from "./der.ts";
import { hostAndPortOf } from "./uri.ts";

export interface UriName {
  readonly text: string;
  /** Empty if it has no host. */
  readonly hostAndPort: string;
}

export interface GeneralNames {
  readonly hosts: readonly string[];
  /** Of four or sixteen bytes. */
  readonly addresses: readonly Uint8Array[];
  readonly mailboxes: readonly string[];
  readonly uris: readonly UriName[];
}

/**
 * How the kinds of names are marked, here and in {@link readNameConstraints}. Others do not count.
 */
export const Kind = { mailbox: 0x81, host: 0x82, uri: 0x86, address: 0x87 } as const;

export function readGeneralNames(extension: Uint8Array): GeneralNames {
  const [hosts, addresses, mailboxes, uris]: [string[], Uint8Array[], string[], UriName[]] = [[], [], [], []];
  const names = new DerReader(extension).inside(Tag.sequence);
  while (!names.done) {
    const { tag, content } = names.next();
    if (tag === Kind.host) hosts.push(asciiOf(content));
    else if (tag === Kind.mailbox) mailboxes.push(asciiOf(content));
    else if (tag === Kind.uri) {
      const uri = asciiOf(content);
      const host = hostAndPortOf(uri);
      if (host === undefined || !isHostName(host, false)) throw new DerError(`cannot parse URI ${JSON.stringify(uri)}`);
      uris.push({ text: uri, hostAndPort: host });
    } else if (tag === Kind.address) {
      if (content.length !== 4 && content.length !== 16) throw new DerError("IP address has an invalid length");
      addresses.push(content);
    }
  }
  return { hosts, addresses, mailboxes, uris };
}

export function asciiOf(content: Uint8Array): string {
  if (!isAscii(content)) throw new DerError("name contains invalid characters");
  return latin1Text(content);
}

/** Printable labels separated by dots, or the empty name. A `constraint` may begin with a dot. */
export function isHostName(name: string, constraint: boolean): boolean {
  if (name === "") return true;
  return /^[!-~]+$/.test(name) && (constraint ? name.replace(/^\./, "") : name).split(".").every((label) => label !== "");
}
