import { expect, test } from "vitest";
import { TestAuthority } from "../../../../test/support/certificates.ts";
import type { TlsIdentity } from "../../../net/tls/index.ts";
import { certificateTimes } from "./certificate-times.ts";

const authority = new TestAuthority();
const until = (hours: number): Buffer => Buffer.from(authority.issue({ to: hours }).cert);

function identity(cert: Buffer, more: { dialled?: Buffer; ca?: Buffer; selfSigned?: boolean } = {}): TlsIdentity {
  const material = { accept: { cert, ca: more.ca }, dial: { cert: more.dialled ?? cert } };
  return { selfSigned: more.selfSigned ?? false, current: () => material } as unknown as TlsIdentity;
}

test("reports expiry by flag: of the first certificate in a chain, and of the last CA to expire", () => {
  const client = identity(until(5), { selfSigned: true });
  const peer = identity(Buffer.concat([until(7), until(70)]), { dialled: until(9), ca: Buffer.concat([until(1), until(90), until(2)]) });
  expect(certificateTimes(client, peer).map(({ flag, until: ms }) => [flag, Math.round((ms - Date.now()) / 3600_000)])).toEqual([
    ["--auto-tls", 5],
    ["--peer-cert-file", 7],
    ["--peer-client-cert-file", 9],
    ["--peer-trusted-ca-file", 90],
  ]);
  expect(certificateTimes(undefined, undefined)).toEqual([]);
});
