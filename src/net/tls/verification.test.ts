/**
 * Each rule for certificates with one that follows it and one that does not. What Go says to
 * thousands of others: `test/suites/foreign/go-verify.test.ts`.
 */
import { generateKeyPairSync } from "node:crypto";
import { describe, expect, it } from "vitest";
import { encode, nested, oid, sequence, text } from "../../../test/support/generated-chains/tree.ts";
import {
  ExtendedUsage,
  makeAuthority,
  makeOdd,
  type OddCertificate,
  type OddParts,
  Usage,
} from "../../../test/support/odd-certificates.ts";
import { authoritiesIn } from "./authorities.ts";
import { verifyCertificates } from "./verification.ts";
import { VerificationError } from "./x509/verification-error.ts";

const root = makeAuthority("root");
const inter = makeAuthority("inter", { by: root });

interface Question {
  readonly shown: readonly OddCertificate[];
  readonly trusted: readonly OddCertificate[];
  readonly usage?: "client" | "server";
  readonly host?: string;
}

/** "accepted", or why not. */
function judge({ shown, trusted, usage = "client", host }: Question): string {
  const authorities = authoritiesIn(trusted.map(({ pem }) => pem).join(""));
  try {
    verifyCertificates(
      shown.map(({ raw }) => raw),
      { authorities, usage, host, nowMs: Date.now() },
    );
    return "accepted";
  } catch (error) {
    expect(error).toBeInstanceOf(VerificationError);
    return (error as VerificationError).why;
  }
}

const UNKNOWN = /^x509: certificate signed by unknown authority/;
const leafBy = (by: OddCertificate, parts: OddParts = {}): OddCertificate => makeOdd({ name: "leaf", by, ...parts });
const leaf = leafBy(inter);

describe("a certificate is good", () => {
  it.each<[string, Question]>([
    ["up to a root", { shown: [leaf, inter], trusted: [root] }],
    ["in any order, with strangers among those that are shown", { shown: [leaf, makeAuthority("stranger"), root, inter], trusted: [root] }],
    ["up to an intermediate authority without its root", { shown: [leaf], trusted: [inter] }],
    ["if it is trusted itself", { shown: [leaf], trusted: [leaf] }],
    ["beside authorities that have expired", { shown: [leaf, inter], trusted: [makeAuthority("old", { to: -0.5 }), root] }],
  ])("%s", (_, question) => {
    expect(judge(question)).toBe("accepted");
  });

  it("whichever of several CAs with one name has signed it", () => {
    const namesakes = [makeAuthority("same"), makeAuthority("same"), makeAuthority("same")];
    for (const by of namesakes) expect(judge({ shown: [leafBy(by)], trusted: namesakes })).toBe("accepted");
    expect(judge({ shown: [leafBy(makeAuthority("same"))], trusted: namesakes })).toMatch(UNKNOWN);
  });

  it("over either of two certificates of one intermediate CA", () => {
    const other = makeAuthority("other root");
    const cross = makeAuthority("inter", { by: other, key: inter.key });
    for (const trusted of [[root], [other]]) expect(judge({ shown: [leaf, inter, cross], trusted })).toBe("accepted");
  });

  it("whatever its key usage says", () => {
    for (const keyUsage of [Usage.keyEncipherment, Usage.digitalSignature, 0])
      for (const usage of ["client", "server"] as const)
        expect(judge({ shown: [leafBy(root, { keyUsage })], trusted: [root], usage })).toBe("accepted");
  });
});

describe("a certificate is rejected", () => {
  const weak = makeAuthority("weak", { authority: false });
  const silent = makeOdd({ name: "silent" });
  const short = makeAuthority("short", { pathLength: 0 });
  const below = makeAuthority("below", { by: short });
  it.each<[string, Question, RegExp]>([
    ["of somebody else", { shown: [leaf, inter], trusted: [makeAuthority("root")] }, UNKNOWN],
    ["without the authority between it and the root", { shown: [leaf], trusted: [root] }, UNKNOWN],
    ["that has signed itself", { shown: [makeOdd({ name: "root" })], trusted: [root] }, UNKNOWN],
    [
      "after its time",
      { shown: [leafBy(root, { to: -0.5 })], trusted: [root] },
      /^x509: certificate has expired or is not yet valid: .* is after /,
    ],
    [
      "before its time",
      { shown: [leafBy(root, { from: 0.5 })], trusted: [root] },
      /^x509: certificate has expired or is not yet valid: .* is before /,
    ],
    ["of an authority after its time", { shown: [leaf], trusted: [makeAuthority("inter", { key: inter.key, to: -0.5 })] }, /has expired/],
    ["of somebody who is no authority", { shown: [leafBy(weak)], trusted: [weak] }, UNKNOWN],
    ["of somebody who does not say so", { shown: [leafBy(silent)], trusted: [silent] }, UNKNOWN],
    ["of an ordinary certificate below the root", { shown: [leafBy(leaf), leaf, inter], trusted: [root] }, UNKNOWN],
    [
      "of a key that is not for certificates",
      {
        shown: [leafBy(makeAuthority("x", { key: root.key, keyUsage: Usage.digitalSignature }))],
        trusted: [makeAuthority("x", { key: root.key, keyUsage: Usage.digitalSignature })],
      },
      UNKNOWN,
    ],
    ["with more authorities than allowed", { shown: [leafBy(below), below], trusted: [short] }, /^x509: too many intermediates/],
    ["that is signed with SHA-1", { shown: [leafBy(root, { hash: "sha1" })], trusted: [root] }, UNKNOWN],
    [
      "with an extension that must be understood",
      { shown: [leafBy(root, { extensions: [["1.2.3.4", true, Buffer.from([5, 0])]] })], trusted: [root] },
      /^x509: unhandled critical extension$/,
    ],
  ])("%s", (_, question, why) => {
    expect(judge(question)).toMatch(why);
  });
});

describe("extended key usages", () => {
  const { any, client, server, codeSigning } = ExtendedUsage;
  it.each<[string, readonly string[], readonly string[] | undefined, readonly ("client" | "server")[]]>([
    ["of a client", [client], undefined, ["client"]],
    ["of a server", [server], undefined, ["server"]],
    ["of both", [server, client], undefined, ["client", "server"]],
    ["for anything", [any], undefined, ["client", "server"]],
    ["for something else", [codeSigning], undefined, []],
    ["narrowed by the authority", [server, client], [client], ["client"]],
    ["not widened by the authority", [server], [any], ["server"]],
  ])("%s", (_, usages, ofAuthority, good) => {
    const by = makeAuthority("by", ofAuthority === undefined ? {} : { extendedKeyUsages: ofAuthority });
    const shown = [leafBy(by, { extendedKeyUsages: usages })];
    for (const usage of ["client", "server"] as const) {
      const answer = judge({ shown, trusted: [by], usage });
      expect([usage, answer]).toEqual([usage, good.includes(usage) ? "accepted" : "x509: certificate specifies an incompatible key usage"]);
    }
  });
});

describe("names", () => {
  it.each<[OddParts, readonly string[], readonly string[]]>([
    [{ hosts: ["a.example"] }, ["a.example", "A.Example", "a.example."], ["b.example", "x.a.example", "example", "127.0.0.1"]],
    [{ hosts: ["*.example"] }, ["a.example"], ["example", "a.b.example", "*"]],
    [{ addresses: [[127, 0, 0, 1]] }, ["127.0.0.1", "::ffff:127.0.0.1"], ["127.0.0.2", "localhost"]],
    [{ addresses: [[...new Array(15).fill(0), 0xab]] }, ["::AB", "::ab", "[::ab]", "0:0:0:0:0:0:0:ab"], ["::ac"]],
    // Addresses are no names, and the common name is neither.
    [{ hosts: ["127.0.0.1"] }, [], ["127.0.0.1"]],
    [{ name: "a.example" }, [], ["a.example"]],
  ])("%j", (parts, right, wrong) => {
    const shown = [leafBy(root, parts)];
    for (const host of right) expect([host, judge({ shown, trusted: [root], usage: "server", host })]).toEqual([host, "accepted"]);
    for (const host of wrong)
      expect(judge({ shown, trusted: [root], usage: "server", host })).toMatch(/^x509: (certificate is|cannot validate)/);
  });

  it("must satisfy the name constraints of every CA in the chain, even if no name is requested", () => {
    const by = makeAuthority("by", { permittedHosts: ["example"], excludedHosts: ["secret.example"] });
    const answer = (...hosts: string[]): string => judge({ shown: [leafBy(by, { hosts })], trusted: [by] });
    expect([answer("a.example"), answer("example", "A.EXAMPLE"), answer()]).toEqual(["accepted", "accepted", "accepted"]);
    for (const hosts of [["a.other"], ["a.example", "a.other"], ["secret.example"], ["x.secret.example"], ["*.example"], ["badexample"]])
      expect(answer(...hosts)).toMatch(/^x509: a root or intermediate certificate is not authorized to sign for this name: DNS name/);
  });
});

it.each(["client", "server"] as const)("a %s needs an RSA key of at least 1024 bits", (usage) => {
  const answer = (modulusLength: number): string =>
    judge({ shown: [leafBy(root, { key: generateKeyPairSync("rsa", { modulusLength }).privateKey })], trusted: [root], usage });
  expect(answer(512)).toMatch(/^crypto\/rsa: 512-bit keys are insecure/);
  expect(answer(1024)).toBe("accepted");
});

it.each([
  ["spiffe://example.com/a", /^accepted$/],
  ["spiffe://other.org@example.com:1#other.org", /^accepted$/],
  ["spiffe://other.org#@example.com", /is not permitted/],
  ["spiffe://other.org?@example.com", /is not permitted/],
  ["spiffe://other.org\\@example.com", /cannot parse URI/],
])("name constraints apply to the real host of %s", (uri, answer) => {
  const permitted = encode(sequence(nested(0xa0, sequence(text(0x86, "example.com")))));
  const by = makeAuthority("by", { extensions: [["2.5.29.30", true, permitted]] });
  const shown = [leafBy(by, { extensions: [["2.5.29.17", false, encode(sequence(text(0x86, uri)))]] })];
  expect(judge({ shown, trusted: [by] })).toMatch(answer);
});

it("policy identifiers may be UUIDs, and are compared to the last bit", () => {
  const uuid = 329800735698586629295641978511506172918n;
  const naming = (arc: bigint) => ["2.5.29.32", false, encode(sequence(sequence(oid(`2.25.${arc}`))))] as const;
  const required = ["2.5.29.36", true, encode(sequence(text(0x80, "\0")))] as const;
  const by = makeAuthority("by", { by: root, extensions: [naming(uuid), required] });
  const answer = (arc: bigint): string => judge({ shown: [leafBy(by, { extensions: [naming(arc)] }), by], trusted: [root] });
  expect(answer(uuid)).toBe("accepted");
  expect(answer(uuid + 1n)).toMatch(/invalid policies/);
});

it("verification work is bounded for a chain with many CAs of the same name", () => {
  const crowd = Array.from({ length: 150 }, () => makeAuthority("crowd"));
  const last = makeAuthority("crowd", { by: root });
  const shown = leafBy(last);
  expect(judge({ shown: [shown, last, ...crowd], trusted: [root] })).toBe("accepted");
  expect(judge({ shown: [shown, ...crowd, last], trusted: [root] })).toMatch(/signature check attempts limit reached/);
});

describe("CA files", () => {
  const known = (text: string): number => authoritiesIn(text).size;
  it("may have texts between the certificates, other line ends, spaces, and other things in them", () => {
    expect(known(`subject=/CN=a: b\n${root.pem}\n# the next one\n${inter.pem}`)).toBe(2);
    expect(known(`${root.pem}${inter.pem}`.replaceAll("\n", "\r\n"))).toBe(2);
    expect(known(`${root.pem.replaceAll("\n", "  \n")}${root.keyPem}${inter.pem}`)).toBe(2);
    expect(known(`${root.pem}${root.pem}`)).toBe(1);
  });

  it("begin a certificate with a line of its own, as for Go", () => {
    expect(known(`\ufeff${root.pem}${inter.pem}`)).toBe(1);
    expect(known(`x${root.pem}`)).toBe(0);
    expect(known(root.pem.replace("-----END", "----END"))).toBe(0);
    expect(known(root.pem.replace("M", "*"))).toBe(0);
  });
});
