/**
 * Certificate policies (RFC 5280 section 6.1 as updated by RFC 9618). We request no policy, so they
 * matter only where a certificate in the chain requires an explicit one.
 */
import { hexText } from "../../../base/bytes/bytes.ts";
import { DerError, type DerReader, int64Of, isObjectId, Tag } from "./der.ts";

/** An object identifier's bytes in hexadecimal. Its arcs may have any size, as in `2.25.<uuid>`. */
type Policy = string;

export interface Policies {
  readonly named: readonly Policy[];
  readonly mappings: readonly (readonly [issuer: Policy, subject: Policy])[];
  /** After this many more certificates, the chain must have a valid policy. */
  readonly requireExplicit: number;
  /** After this many more certificates, mappings remove a policy instead of renaming it. */
  readonly inhibitMapping: number;
  /** After this many more certificates, anyPolicy matches nothing. */
  readonly inhibitAny: number;
}

const NEVER = Number.POSITIVE_INFINITY;

export const NO_POLICIES: Policies = { named: [], mappings: [], requireExplicit: NEVER, inhibitMapping: NEVER, inhibitAny: NEVER };

/** 2.5.29.32.0 */
const ANY: Policy = "551d2000";

/** Reads one of the four extensions about policies. */
export function readPolicies(id: string, reader: DerReader): Partial<Policies> {
  if (id === "2.5.29.54") return { inhibitAny: skipCountOf(reader.content(Tag.integer)) };
  const fields = reader.inside(Tag.sequence);
  if (id === "2.5.29.36")
    return { requireExplicit: skipCountOf(fields.optional(0x80)), inhibitMapping: skipCountOf(fields.optional(0x81)) };
  return id === "2.5.29.32" ? { named: readNamed(fields) } : { mappings: readMappings(fields) };
}

/** Go ignores a negative count. */
function skipCountOf(content: Uint8Array | undefined): number {
  const count = content === undefined ? NEVER : int64Of(content);
  return count < 0 ? NEVER : count;
}

function readNamed(policies: DerReader): Policy[] {
  const named = new Set<Policy>();
  while (!policies.done) {
    const id = policies.inside(Tag.sequence).content(Tag.objectId);
    if (!isObjectId(id) || named.has(hexText(id))) throw new DerError("invalid certificate policies");
    named.add(hexText(id));
  }
  return [...named];
}

function readMappings(pairs: DerReader): Policies["mappings"] {
  const mappings: [Policy, Policy][] = [];
  while (!pairs.done) {
    const pair = pairs.inside(Tag.sequence);
    mappings.push([hexText(pair.content(Tag.objectId)), hexText(pair.content(Tag.objectId))]);
  }
  return mappings;
}

interface Link {
  readonly policies: Policies;
  readonly issuer: string;
  readonly subject: string;
}

/**
 * Whether a chain, from the leaf to its trust anchor, satisfies its own policy constraints.
 *
 * The RFC builds a graph of policies. We only need to know whether any path through it reaches the
 * leaf, so we keep just its deepest level: the policies that the next certificate may name.
 */
export function policiesHold(chain: readonly Link[]): boolean {
  let [requireExplicit, inhibitMapping, inhibitAny] = [NEVER, NEVER, NEVER];
  let valid: ReadonlySet<Policy> = new Set([ANY]);
  for (let i = chain.length - 2; i >= 0; i -= 1) {
    const { policies, issuer, subject } = chain[i] as Link;
    const isSelfIssuedCa = i > 0 && issuer === subject;
    valid = matching(valid, policies.named, inhibitAny > 0 || isSelfIssuedCa);
    if (i === 0) return valid.size > 0 || (requireExplicit > 1 && policies.requireExplicit > 0);
    // Go stops looking at mappings below a certificate without policies.
    const mapsAny = inhibitMapping > 0 && policies.mappings.some((pair) => pair.includes(ANY));
    if (mapsAny && chain.slice(i, -1).every((link) => link.policies.named.length > 0)) return false;
    valid = mapped(valid, policies.mappings, inhibitMapping > 0);
    const step = isSelfIssuedCa ? 0 : 1;
    requireExplicit = Math.min(requireExplicit - step, policies.requireExplicit);
    inhibitMapping = Math.min(inhibitMapping - step, policies.inhibitMapping);
    inhibitAny = Math.min(inhibitAny - step, policies.inhibitAny);
  }
  return true;
}

function matching(expected: ReadonlySet<Policy>, named: readonly Policy[], anyMatches: boolean): ReadonlySet<Policy> {
  const both = named.filter((policy) => policy !== ANY && (expected.has(policy) || expected.has(ANY)));
  return new Set(anyMatches && named.includes(ANY) ? [...both, ...expected] : both);
}

function mapped(valid: ReadonlySet<Policy>, mappings: Policies["mappings"], allowed: boolean): ReadonlySet<Policy> {
  const replaced = new Set(mappings.map(([from]) => from));
  const added = mappings.filter(([from]) => allowed && (valid.has(from) || valid.has(ANY))).map(([, to]) => to);
  return new Set([...[...valid].filter((policy) => !replaced.has(policy)), ...added]);
}
