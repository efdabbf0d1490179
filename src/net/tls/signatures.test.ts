import { X509Certificate } from "node:crypto";
import { expect, onTestFinished, test, vi } from "vitest";
import { makeAuthority, makeOdd } from "../../../test/support/odd-certificates.ts";
import { isSignedBy } from "./signatures.ts";

test("a verified signature is cached only for that certificate and issuer", () => {
  const verify = vi.spyOn(X509Certificate.prototype, "verify");
  onTestFinished(() => verify.mockRestore());
  const [root, namesake] = [makeAuthority("root"), makeAuthority("root")];
  const [leaf, other] = [makeOdd({ name: "leaf", by: root }), makeOdd({ name: "leaf", by: namesake })];
  expect([isSignedBy(leaf.raw, root.raw), isSignedBy(leaf.raw, root.raw)]).toEqual([true, true]);
  expect(verify).toHaveBeenCalledOnce();
  for (let time = 0; time < 2; time += 1)
    expect([isSignedBy(leaf.raw, namesake.raw), isSignedBy(other.raw, root.raw)]).toEqual([false, false]);
});
