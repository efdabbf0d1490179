import { createPrivateKey, generateKeyPairSync, X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, describe, expect, it } from "vitest";
import { TestAuthority } from "../../../../test/support/certificates.ts";
import { integer } from "../../../../test/support/der.ts";
import { silentLogger } from "../../../base/logger.ts";
import { DerReader } from "../x509/der.ts";
import { makeCertificate } from "./certificate.ts";
import { revokedSerials } from "./revocation-list.ts";
import { selfSigned } from "./self-signed.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-certificates-"));
afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

describe("a certificate", () => {
  it("has the fields that it was created with", () => {
    const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-384" });
    const name = { organization: "müller", commonName: "a" };
    const hosts = ["a.example", "10.0.0.1", "::1", "fe80::1:0:2"];
    const common = { subject: name, publicKey, issuer: name, issuerKey: privateKey, hosts, uses: ["server"], authority: true } as const;
    const certificate = new X509Certificate(
      makeCertificate({ ...common, fromMs: Date.UTC(2049, 11, 31, 23, 59, 59), toMs: Date.UTC(2050, 0, 2), serial: 0x80n }),
    );
    expect(certificate.subject).toBe("O=müller\nCN=a");
    expect(certificate.subjectAltName).toBe(
      "DNS:a.example, IP Address:10.0.0.1, IP Address:0:0:0:0:0:0:0:1, IP Address:FE80:0:0:0:0:1:0:2",
    );
    expect([certificate.ca, certificate.serialNumber, certificate.keyUsage]).toEqual([true, "80", ["1.3.6.1.5.5.7.3.1"]]);
    expect([new Date(certificate.validFrom), new Date(certificate.validTo)].map((date) => date.toISOString())).toEqual([
      "2049-12-31T23:59:59.000Z",
      "2050-01-02T00:00:00.000Z",
    ]);
    expect(certificate.verify(publicKey)).toBe(true);
  });

  it("a self-signed certificate is reused unless it has expired", async () => {
    const make = () => selfSigned({ directory: join(directory, "fixtures"), hosts: ["127.0.0.1"], years: 2, logger: silentLogger });
    const { cert, key } = await make();
    const [certPath, keyPath] = [String(cert.value), String(key.value)];
    const first = readFileSync(certPath, "utf8");
    const certificate = new X509Certificate(first);
    expect(certificate.checkPrivateKey(createPrivateKey(readFileSync(keyPath)))).toBe(true);
    expect(new Date(certificate.validTo).getUTCFullYear() - new Date(certificate.validFrom).getUTCFullYear()).toBe(2);
    expect(statSync(keyPath).mode & 0o777).toBe(0o600);
    await make();
    expect(readFileSync(certPath, "utf8")).toBe(first);
    const expired = new TestAuthority().issue({ from: -2, to: -1 });
    writeFileSync(certPath, expired.cert);
    writeFileSync(keyPath, expired.key);
    await make();
    expect(new Date(new X509Certificate(readFileSync(certPath)).validTo) > new Date()).toBe(true);
    expect(statSync(keyPath).mode & 0o777).toBe(0o600);
  });
});

describe("a revocation list", () => {
  const authority = new TestAuthority();
  const certificates = [authority.issue(), authority.issue()];
  const list = authority.revoke(...certificates);
  const serials = certificates.map(({ serial }) => serial.toString(16).padStart(16, "0"));
  const armoured = (der: Buffer): string => `-----BEGIN X509 CRL-----\n${der.toString("base64")}\n-----END X509 CRL-----\n`;

  it("is read in DER, and in PEM with several of them", () => {
    expect([...revokedSerials(list)]).toEqual(serials);
    expect([...revokedSerials(authority.revoke())]).toEqual([]);
    expect([...revokedSerials(Buffer.from(`${armoured(authority.revoke())}x\n${armoured(list)}`))]).toEqual(serials);
  });

  it("is rejected if it is truncated or is not a CRL", () => {
    for (let length = 0; length < list.length; length += 1) expect(() => revokedSerials(list.subarray(0, length))).toThrow(Error);
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        expect(() => revokedSerials(bytes)).toThrow(Error);
      }),
    );
  });

  it("has numbers as they were written", () => {
    fc.assert(
      fc.property(fc.bigInt({ min: 0n, max: 2n ** 160n }), (value) => {
        const read = new DerReader(integer(value)).next();
        expect(BigInt(`0x${Buffer.from(read.content).toString("hex")}`)).toBe(value);
      }),
    );
  });
});
