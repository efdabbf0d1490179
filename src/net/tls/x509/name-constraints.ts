/**
 * A CA's name constraints (RFC 5280 section 4.2.1.10). They apply to every name of every
 * certificate below it, not only to the name being verified.
 */
import { ipBytes, ipText } from "../../../base/net/ip-address.ts";
import { DerError, DerReader, Tag } from "./der.ts";
import { asciiOf, type GeneralNames, isHostName, Kind } from "./general-names.ts";
import { type Mailbox, mailboxOf } from "./mailbox.ts";

interface AddressRange {
  readonly address: Uint8Array;
  readonly mask: Uint8Array;
}

interface Subtrees {
  readonly hosts: readonly string[];
  readonly addresses: readonly AddressRange[];
  /** Single addresses, or domains. */
  readonly mailboxes: readonly (Mailbox | string)[];
  readonly uriHosts: readonly string[];
}

export interface NameConstraints {
  /** Where it names some of a kind, names of that kind must be among them. */
  readonly permitted: Subtrees;
  readonly excluded: Subtrees;
}

/** `complete` is false if it constrains an unsupported kind of name. */
export function readNameConstraints(extension: Uint8Array): { readonly constraints: NameConstraints; readonly complete: boolean } {
  const outer = new DerReader(extension);
  const fields = outer.inside(Tag.sequence);
  const [permitted, excluded] = [fields.optional(0xa0), fields.optional(0xa1)];
  if (!outer.done || !fields.done || (permitted?.length ?? 0) + (excluded?.length ?? 0) === 0)
    throw new DerError("invalid name constraints");
  const [allowed, forbidden] = [readSubtrees(permitted), readSubtrees(excluded)];
  return { constraints: { permitted: allowed.subtrees, excluded: forbidden.subtrees }, complete: allowed.complete && forbidden.complete };
}

function readSubtrees(field: Uint8Array | undefined): { subtrees: Subtrees; complete: boolean } {
  const [hosts, addresses, mailboxes, uriHosts]: [string[], AddressRange[], (Mailbox | string)[], string[]] = [[], [], [], []];
  let complete = true;
  const trees = new DerReader(field ?? new Uint8Array(0));
  while (!trees.done) {
    const { tag, content } = trees.inside(Tag.sequence).next();
    if (tag === Kind.host) hosts.push(domainOf(content));
    else if (tag === Kind.uri) uriHosts.push(uriDomainOf(content));
    else if (tag === Kind.mailbox) mailboxes.push(mailboxConstraintOf(content));
    else if (tag === Kind.address) addresses.push(rangeOf(content));
    else complete = false;
  }
  return { subtrees: { hosts, addresses, mailboxes, uriHosts }, complete };
}

function domainOf(content: Uint8Array): string {
  const domain = asciiOf(content);
  if (!isHostName(domain, true)) throw new DerError("invalid domain constraint");
  return domain.toLowerCase();
}

function uriDomainOf(content: Uint8Array): string {
  const domain = domainOf(content);
  if (ipBytes(domain) !== undefined) throw new DerError(`failed to parse URI constraint "${domain}": cannot be IP address`);
  return domain;
}

function mailboxConstraintOf(content: Uint8Array): Mailbox | string {
  const text = asciiOf(content);
  if (!text.includes("@")) return domainOf(content);
  const mailbox = mailboxOf(text);
  if (mailbox === undefined) throw new DerError("invalid email constraint");
  return mailbox;
}

function rangeOf(content: Uint8Array): AddressRange {
  const half = content.length / 2;
  if (half !== 4 && half !== 16) throw new DerError("IP constraint has an invalid length");
  const mask = content.subarray(half);
  const bits = [...mask].map((byte) => byte.toString(2).padStart(8, "0")).join("");
  if (!/^1*0*$/.test(bits)) throw new DerError("IP constraint has an invalid mask");
  return { address: content.subarray(0, half), mask };
}

/** What is wrong with the first name that the constraints forbid; undefined if there is none. */
export function nameProblem({ permitted, excluded }: NameConstraints, names: GeneralNames): string | undefined {
  for (const address of names.addresses) {
    const problem = compare(address, permitted.addresses, excluded.addresses, isInRange);
    if (problem !== undefined) return `IP address "${ipText(address)}" ${problem}`;
  }
  for (const host of names.hosts) {
    if (!isHostName(host, false)) return `x509: cannot parse dnsName ${JSON.stringify(host)}`;
    const problem = compare(host.toLowerCase(), permitted.hosts, excluded.hosts, isBelow);
    if (problem !== undefined) return `DNS name ${JSON.stringify(host)} ${problem}`;
  }
  for (const { text: uri, hostAndPort } of names.uris) {
    if (hostAndPort === "") return `URI with empty host (${JSON.stringify(uri)}) cannot be matched against constraints`;
    const host = hostAndPort.replace(/:\d*$/, "").toLowerCase();
    if (host.startsWith("[") || ipBytes(host) !== undefined)
      return `URI with IP (${JSON.stringify(uri)}) cannot be matched against constraints`;
    const isAmbiguous = hostAndPort.includes(":") && /[:\]]/.test(host);
    if (isAmbiguous || !isHostName(host, false)) return `cannot parse URI host ${JSON.stringify(hostAndPort)}`;
    const problem = compare(host, permitted.uriHosts, excluded.uriHosts, isBelow);
    if (problem !== undefined) return `URI ${JSON.stringify(uri)} ${problem}`;
  }
  for (const text of names.mailboxes) {
    const mailbox = mailboxOf(text);
    if (mailbox === undefined) return `cannot parse rfc822Name ${JSON.stringify(text)}`;
    const problem = compare(mailbox, permitted.mailboxes, excluded.mailboxes, isMailboxOf);
    if (problem !== undefined) return `email address ${JSON.stringify(text)} ${problem}`;
  }
  return undefined;
}

function compare<Name, Rule>(
  name: Name,
  permitted: readonly Rule[],
  excluded: readonly Rule[],
  covers: Covers<Name, Rule>,
): string | undefined {
  if (permitted.length > 0 && !permitted.some((rule) => covers(rule, name, false))) return "is not permitted by any constraint";
  return excluded.some((rule) => covers(rule, name, true)) ? "is excluded by a constraint" : undefined;
}

type Covers<Name, Rule> = (rule: Rule, name: Name, excluding: boolean) => boolean;

/**
 * A domain covers itself and what is below it; one that begins with a dot only the latter; the
 * empty one everything.
 */
function isBelow(domain: string, host: string, excluding: boolean): boolean {
  if (domain === "" || host === domain || host.endsWith(domain.startsWith(".") ? domain : `.${domain}`)) return true;
  // A wildcard certificate also covers the excluded host.
  return excluding && host.startsWith("*") && withoutFirstLabel(domain) !== "" && withoutFirstLabel(domain) === withoutFirstLabel(host);
}

function withoutFirstLabel(host: string): string {
  const dot = host.indexOf(".");
  return dot < 0 ? "" : host.slice(dot);
}

function isMailboxOf(rule: Mailbox | string, { local, domain }: Mailbox, excluding: boolean): boolean {
  return typeof rule === "string" ? isBelow(rule, domain, excluding) : rule.local === local && rule.domain === domain;
}

/** An IPv4 address that is written as one of IPv6 belongs to no range that permits it. */
function isInRange({ address, mask }: AddressRange, name: Uint8Array, excluding: boolean): boolean {
  const isMapped = name.length === 16 && name.subarray(0, 12).every((byte, i) => byte === (i < 10 ? 0 : 0xff));
  return (
    name.length === address.length &&
    (excluding || !isMapped) &&
    name.every((byte, i) => (byte & (mask[i] as number)) === ((address[i] as number) & (mask[i] as number)))
  );
}
