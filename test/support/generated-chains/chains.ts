/** Seeded certificate chains, valid and invalid, for comparing verdicts with Go's. */
import { bitString, sequence as joined } from "../der.ts";
import { Choices } from "./choices.ts";
import { extensionsOf, type Plan, TOPICS, type Topic } from "./extensions.ts";
import { KEY_NAMES, type Key, keyOf, signerOf, USUAL_KEYS, unusableKey } from "./keys.ts";
import { NAME_KINDS, WANTED_HOSTS } from "./names.ts";
import { damage, encode, hex, nested, oid, sequence, text, type Value } from "./tree.ts";

export interface Chain {
  readonly topic: Topic;
  readonly roots: readonly Buffer[];
  /** The leaf comes first. */
  readonly shown: readonly Buffer[];
  /** The leaf's private key in PKCS #8. */
  readonly key: Buffer;
  readonly usage: "server" | "client";
  readonly host: string | undefined;
  readonly nowMs: number;
}

const NOW_MS = Date.UTC(2030, 4, 6, 7, 8, 9);
const UTC_TIMES = [
  "300506070809Z",
  "3005060708Z",
  "3005060709Z",
  "300506080000+0100",
  "300506070000-0030",
  "300506070809+0000",
  "3005060808+2400",
  "300506070809+0160",
  "500101000000Z",
  "491231235959Z",
  "300230000000Z",
  "300506070860Z",
  "300506240000Z",
];
const LONG_TIMES = [
  "20300506070808Z",
  "20300506070810Z",
  "20300506090000+0200",
  "20300506070809.5Z",
  "203005060708Z",
  "20300506070809",
  "00000101000000Z",
  "99991231235959Z",
];
const SUBJECTS = [
  ...["root", "\xef\xbb\xbfroot", "\xc3\xa9", "\xff", "\xed\xa0\x80", "a\0b", ""].map((name) => [0x0c, name] as const),
  ...["a*&", "a_b", "a@b"].map((name) => [0x13, name] as const),
  ...["\0a\0b", "\0a\0\0", "\0a\0", "\xd8\0\xdc\0", "\xfe\xff\0a"].map((name) => [0x1e, name] as const),
  ...[0x12, 0x14, 0x16, 0x1a, 0x1c].flatMap((tag) => ["12 3", "\xe9\x80aa"].map((name) => [tag, name] as const)),
];

interface Party {
  /** Makes a new tree each time, because trees get damaged. */
  readonly name: () => Value;
  readonly key: Key;
}

function newParty({ choose, varies }: Plan, commonName: string): Party {
  const texts = varies("subject") ? choose.several(2, () => choose.of(SUBJECTS)) : [[0x0c, commonName] as const];
  return {
    name: () => sequence(...texts.map(([tag, name]) => nested(0x31, sequence(oid("2.5.4.3"), text(tag, name))))),
    key: keyOf(choose.of(varies("keys") ? KEY_NAMES : USUAL_KEYS)),
  };
}

function issue(plan: Plan, subject: Party, issuer: Party, isCa: boolean, publicKey = subject.key.info): Buffer {
  const { choose, varies } = plan;
  const time = (usual: string): Value => {
    if (!varies("validity") || choose.oneIn(2)) return text(0x17, usual);
    return choose.oneIn(2) ? text(0x17, choose.of(UTC_TIMES)) : text(0x18, choose.of(LONG_TIMES));
  };
  const signer = signerOf(issuer.key, varies("keys"), choose);
  const version = varies("paths") && choose.oneIn(4) ? choose.of(["", "00", "01", "03"]) : "02";
  const extensions = extensionsOf(plan, isCa);
  const body = sequence(
    ...(version === "" ? [] : [nested(0xa0, hex(0x02, version))]),
    hex(0x02, varies("subject") && choose.oneIn(2) ? choose.of(["00", "ff", "7f".repeat(21)]) : (16 + choose.below(100)).toString(16)),
    signer.algorithm,
    issuer.name(),
    sequence(time("200101000000Z"), time("400101000000Z")),
    subject.name(),
    publicKey,
    ...(extensions.length === 0 ? [] : [nested(0xa3, sequence(...extensions))]),
  );
  if (varies("damage")) damage(body, choose);
  const signed = encode(body);
  const signature = signer.sign(varies("keys") && choose.oneIn(10) ? Buffer.of(0) : signed);
  return joined(signed, encode(signer.algorithm), bitString(signature));
}

/** The same seed gives the same chain, apart from the bits of keys and signatures. */
export function chainOf(seed: number): Chain {
  const choose = new Choices(seed);
  const topic = choose.of(TOPICS);
  const plan: Plan = { choose, topic, nameKind: choose.of(NAME_KINDS), varies: (part) => choose.oneIn(part === topic ? 2 : 60) };

  const root = newParty(plan, "root");
  const cas = [root];
  const roots = [issue(plan, root, root, true)];
  const others: Buffer[] = [];
  const depth = choose.below(topic === "paths" || topic === "policies" ? 4 : 2);
  for (let level = 1; level <= depth; level += 1) {
    // With the name of its issuer a CA is self-issued, which the rules for policies treat
    // differently.
    const ca = newParty(plan, choose.oneIn(5) ? "root" : `ca ${level}`);
    others.unshift(issue(plan, ca, cas.at(-1) as Party, true));
    cas.push(ca);
  }
  const owner = newParty(plan, "leaf");
  const leaf = issue(plan, owner, cas.at(-1) as Party, false);

  // Cross-signatures, cycles, missing links, and trust in something other than the root.
  while (plan.varies("paths")) others.push(issue(plan, choose.of(cas), choose.of(cas), true));
  if (plan.varies("paths") && choose.oneIn(2)) roots.splice(0, choose.below(2), choose.of([leaf, ...others]));
  if (plan.varies("paths") && choose.oneIn(4)) others.shift();
  if (plan.varies("keys") && choose.oneIn(2)) others.push(issue(plan, newParty(plan, "unrelated"), root, true, unusableKey(choose)));

  const usage = choose.of(["server", "client"] as const);
  const host = plan.varies("names") && choose.oneIn(2) ? choose.of(WANTED_HOSTS) : "example.com";
  return {
    topic,
    roots,
    shown: [leaf, ...others],
    key: owner.key.pkcs8,
    usage,
    host: usage === "server" ? host : undefined,
    nowMs: NOW_MS,
  };
}
