/** Subject alternative names and name constraints, ordinary and odd. */
import type { Choices } from "./choices.ts";
import { hex, nested, oid, sequence, text, type Value } from "./tree.ts";

const HOSTS = ["example.com", "a.example.com", "b.a.example.com", "*.example.com", "A.Example.COM", "other.org", "badexample.com"];
const ODD_HOSTS = [
  "",
  "*",
  "*a.example.com",
  "a.*.com",
  "x_y.example.com",
  "-a.example.com",
  "a..com",
  "example.com.",
  ".example.com",
  "a b.com",
  "\xe9.com",
  "127.0.0.1",
];
const DOMAINS = ["example.com", "example.com", ".example.com", "a.example.com", "EXAMPLE.com", "com", "org"];
const ODD_DOMAINS = ["", ".", "..com", "example.com.", "*.example.com", "10.0.0.1", "::1", "a b"];
const IPV6 = "20010db8000000000000000000000005";
export const MAPPED = "00000000000000000000ffff7f000001";
const ADDRESSES = ["7f000001", "7f000001", "0a010203", IPV6, MAPPED];
const ZEROS = "00".repeat(12);
const RANGES = ["7f000000ff000000", "0a000000ffff0000", "0000000000000000", "00".repeat(32), `20010db8${ZEROS}ffffffff${ZEROS}`];
const ODD_RANGES = ["7f000000ff00ff00", "7f000001", "7f000001ffffffff", `${MAPPED}${"ff".repeat(16)}`];
const LOCAL_PARTS = ["a", "a", "A", "a.b", '"a"', '"a b"', '"a@other.org"', '""', "\\a", "a\\@b", ".a", "a..b", "a\\.", "a b", "", "a@b"];

/** Hosts that a client may want to reach. */
export const WANTED_HOSTS = [
  "example.com",
  "a.example.com",
  "A.example.com.",
  "b.a.example.com",
  "127.0.0.1",
  "[2001:db8::5]",
  "::ffff:127.0.0.1",
  "*",
  "x_y.example.com",
];

const URI_PARTS = [
  ["spiffe://", ["https://", "HTTP://", "//", "///", "", "urn:", "x:/", ":", "1x://", "x_y://", "x:///"]],
  ["", ["u@", "u:p@", "u@v@", "other.org#@", "other.org?@", "other.org/@", "other.org\\@", "%41@", "%4@", "u v@", "[@"]],
  [
    undefined,
    [
      "",
      "127.0.0.1",
      "[::1]",
      "[127.0.0.1]",
      "[::1%25e]",
      "[::1",
      "a]b.example.com",
      "%61.example.com",
      "a%25.example.com",
      "%c3%a9.com",
      "<a>.example.com",
      "a|b.com",
      ...ODD_HOSTS,
    ],
  ],
  ["", [":80", ":", ":x", ":1:2", ".:80"]],
  ["/a", ["", "/%zz", "/%41", "/a b", "/a:b", "?%zz", "#f", "#%zz", "#\x01", "/\x7f", "#@example.com", "?@example.com"]],
] as const;

function host(choose: Choices): string {
  return choose.of(choose.oneIn(8) ? ODD_HOSTS : HOSTS);
}

function uri(choose: Choices): string {
  return URI_PARTS.map(([usual, odd]) => (choose.oneIn(4) ? choose.of<string>(odd) : (usual ?? choose.of(HOSTS)))).join("");
}

function mailbox(choose: Choices): string {
  return `${choose.oneIn(2) ? "a" : choose.of(LOCAL_PARTS)}@${choose.oneIn(2) ? "example.com" : host(choose)}`;
}

/** "other" is a kind that neither Go nor this code evaluates. */
export const NAME_KINDS = ["host", "address", "uri", "uri", "mailbox", "other"] as const;
export type NameKind = (typeof NAME_KINDS)[number];

export function alternativeName(kind: NameKind, choose: Choices): Value {
  if (kind === "host") return text(0x82, host(choose));
  if (kind === "address") return hex(0x87, choose.oneIn(30) ? "7f0000" : choose.of(ADDRESSES));
  if (kind === "uri") return text(0x86, uri(choose));
  if (kind === "mailbox") return text(0x81, mailbox(choose));
  return choose.of([nested(0xa4, sequence()), nested(0xa0, oid("1.2.3"), nested(0xa0, text(0x0c, "a"))), hex(0x88, "2a03")]);
}

function subtree(kind: NameKind, choose: Choices): Value {
  const domain = choose.of(choose.oneIn(10) ? ODD_DOMAINS : DOMAINS);
  if (kind === "host") return text(0x82, domain);
  if (kind === "address") return hex(0x87, choose.of(choose.oneIn(8) ? ODD_RANGES : RANGES));
  if (kind === "uri") return text(0x86, domain);
  if (kind === "mailbox") return text(0x81, choose.oneIn(2) ? domain : mailbox(choose));
  return alternativeName(kind, choose);
}

export function nameConstraints(kind: NameKind, choose: Choices): Value {
  const subtrees = (): Value[] => choose.several(2, () => sequence(subtree(choose.oneIn(5) ? choose.of(NAME_KINDS) : kind, choose)));
  return sequence(...choose.of([[0xa0], [0xa0], [0xa1], [0xa0, 0xa1]]).map((tag) => nested(tag, ...subtrees())));
}
