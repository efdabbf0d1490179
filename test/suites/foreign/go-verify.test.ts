/**
 * Generated certificate chains get the same verdict from us and from Go's crypto/tls and
 * crypto/x509. `CHAINS` and `SEED` choose the further chains, which are fresh in the release check.
 * `UPDATE=1` records Go's verdicts on the sample again, which every change to the generator requires.
 */
import { execFileSync } from "node:child_process";
import { randomInt, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { authoritiesIn } from "../../../src/net/tls/authorities.ts";
import { pem } from "../../../src/net/tls/files/certificate.ts";
import { verifyCertificates } from "../../../src/net/tls/verification.ts";
import { VerificationError } from "../../../src/net/tls/x509/verification-error.ts";
import { amount, IS_FULL } from "../../support/amounts.ts";
import { type Chain, chainOf } from "../../support/generated-chains/chains.ts";
import { MAPPED } from "../../support/generated-chains/names.ts";
import { goProgram } from "./go-program.ts";

const RECORD = new URL("../../golden/go-verdicts.json", import.meta.url);
const RECORDED_CHAINS = 3000;
/** Its chain has a mailbox with a second "@" under a name constraint, which the sample lacks. */
const CI_SEED = 152_766_219;
const FURTHER_CHAINS = Number(process.env.CHAINS ?? 1000);

interface Verdict {
  /** Empty if the chain is accepted. */
  readonly error: string;
  /** Of an accepted leaf. It names the user, so it must be equal, too. */
  readonly commonName: string;
}

function ourVerdict({ roots, shown, usage, host, nowMs }: Chain): Verdict {
  const authorities = authoritiesIn(roots.map((root) => pem("CERTIFICATE", root)).join(""));
  try {
    return { error: "", commonName: verifyCertificates(shown, { authorities, usage, host, nowMs }).certificate.commonName };
  } catch (error) {
    if (error instanceof VerificationError) return { error: error.why, commonName: "" };
    throw error;
  }
}

function goVerdicts(program: string, chains: readonly Chain[]): Verdict[] {
  const base64 = (bytes: Buffer): string => bytes.toString("base64");
  const lines = chains.map((chain) =>
    JSON.stringify({ ...chain, roots: chain.roots.map(base64), shown: chain.shown.map(base64), key: base64(chain.key) }),
  );
  const output = execFileSync(program, { input: lines.join("\n"), encoding: "utf8", maxBuffer: 1 << 28 });
  return output
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Verdict);
}

function openSslReads(raw: Buffer): boolean {
  try {
    return new X509Certificate(raw).publicKey !== undefined;
  } catch {
    return false;
  }
}

/** See "Certificates" in docs/reference/differences-from-etcd.md. */
function isDocumented(chain: Chain, ours: Verdict): boolean {
  if (ours.error.includes('IP address "::ffff:')) return true;
  return ours.error !== "" && ![...chain.shown, ...chain.roots].every(openSslReads);
}

/** Go 1.27 cannot parse such a certificate. The record, which is from Go 1.26, covers these chains. */
function hasMappedAddress({ shown, roots }: Chain): boolean {
  return [...shown, ...roots].some((raw) => raw.includes(MAPPED, 0, "hex"));
}

/**
 * One line for each chain on which the verdicts differ. Its seed is `firstSeed` plus its position.
 */
function differences(firstSeed: number, chains: readonly Chain[], verdicts: readonly Partial<Verdict>[], isGo126 = false): string[] {
  expect(verdicts.length).toBe(chains.length);
  const accepted = verdicts.filter(({ error }) => error === "").length;
  expect(Math.min(accepted, chains.length - accepted)).toBeGreaterThanOrEqual(Math.floor(chains.length / 4));
  return chains.flatMap((chain, i) => {
    const [go = {}, ours] = [verdicts[i], ourVerdict(chain)];
    const same = (go.error === "") === (ours.error === "") && (go.commonName ?? ours.commonName) === ours.commonName;
    if (same || isDocumented(chain, ours) || (!isGo126 && go.error !== "" && hasMappedAddress(chain))) return [];
    return [`SEED=${firstSeed + i} CHAINS=1 (${chain.topic}): Go ${JSON.stringify(go)}, we ${JSON.stringify(ours)}`];
  });
}

const chainsFrom = (firstSeed: number, count: number): Chain[] => Array.from({ length: count }, (_, i) => chainOf(firstSeed + i));

it("chains get the verdicts that were recorded from Go", { timeout: 900_000 }, () => {
  if (process.env.UPDATE === "1") {
    const found = goProgram({ download: false, name: "go-verify" });
    if ("missing" in found) throw new Error(`cannot record: ${found.missing}`);
    const digits = goVerdicts(found.program, chainsFrom(0, RECORDED_CHAINS)).map(({ error }) => (error === "" ? "1" : "0"));
    const go = execFileSync("go", ["env", "GOVERSION"], { encoding: "utf8" }).trim();
    writeFileSync(RECORD, `${JSON.stringify({ go, acceptedBySeed: digits.join("").match(/.{1,100}/g) }, null, 2)}\n`);
  }
  const { go, acceptedBySeed } = JSON.parse(readFileSync(RECORD, "utf8")) as { go: string; acceptedBySeed: string[] };
  const count = amount(RECORDED_CHAINS);
  const verdicts = [...acceptedBySeed.join("").slice(0, count)].map((digit) => ({ error: digit === "1" ? "" : "rejected" }));
  expect(differences(0, chainsFrom(0, count), verdicts, go.startsWith("go1.26"))).toEqual([]);
});

it("further chains get the verdicts that Go gives", { timeout: 900_000 }, ({ skip }) => {
  const found = goProgram({ download: false, name: "go-verify" });
  if ("missing" in found) return skip(`certificates are not compared with Go: ${found.missing}`);
  const seed = Number(process.env.SEED ?? (IS_FULL ? randomInt(2 ** 31) : CI_SEED));
  const chains = chainsFrom(seed, FURTHER_CHAINS);
  expect(differences(seed, chains, goVerdicts(found.program, chains))).toEqual([]);
});
