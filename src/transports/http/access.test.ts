import type { IncomingMessage } from "node:http";
import { describe, expect, test } from "vitest";
import { AccessControl, withoutPort } from "./access.ts";

function request(options: { host?: string; tls?: { authorized: boolean; commonName?: string } }): IncomingMessage {
  const { host, tls } = options;
  const socket =
    tls === undefined
      ? {}
      : {
          encrypted: true,
          authorized: tls.authorized,
          getPeerCertificate: () => ({ subject: tls.commonName === undefined ? undefined : { CN: tls.commonName } }),
        };
  return { headers: host === undefined ? {} : { host }, socket } as unknown as IncomingMessage;
}

function access(options: Partial<ConstructorParameters<typeof AccessControl>[0]> = {}): AccessControl {
  return new AccessControl({ cors: ["*"], hostWhitelist: ["*"], clientCertAuth: false, authEnabled: () => false, ...options });
}

describe("hosts", () => {
  test.each([
    ["a.example", "a.example"],
    ["a.example:80", "a.example"],
    ["a.example:", "a.example"],
    [":80", ""],
    ["[::1]:80", "::1"],
    ["[::1]", "[::1]"],
    ["::1", "::1"],
    ["a:b:c", "a:b:c"],
    ["", ""],
  ])("%j without its port is %j", (host, name) => {
    expect(withoutPort(host)).toBe(name);
  });

  test("an allowlist without * restricts hosts, and an empty one allows all", () => {
    expect(access({ hostWhitelist: [] }).rejection(request({ host: "any" }), "gateway")).toBeUndefined();
    expect(access({ hostWhitelist: ["a", "*"] }).rejection(request({ host: "any" }), "gateway")).toBeUndefined();
    expect(access({ hostWhitelist: ["a"] }).rejection(request({ host: "any" }), "gateway")?.status).toBe(421);
    expect(access({ hostWhitelist: ["a"] }).rejection(request({}), "gateway")?.status).toBe(421);
    expect(access({ hostWhitelist: ["a"] }).rejection(request({ host: "any" }), "gateway", "a:80")).toBeUndefined();
  });

  test("are checked only on connections without TLS", () => {
    expect(access({ hostWhitelist: ["a"] }).rejection(request({ host: "any", tls: { authorized: false } }), "gateway")).toBeUndefined();
  });
});

describe("client certificates with a name, on the gateway", () => {
  const named = { authorized: true, commonName: "root" };
  const refused = {
    status: 400,
    text: "CommonName of client sending a request against gateway will be ignored and not used as expected",
  };
  const strict = { clientCertAuth: true, authEnabled: (): boolean => true };

  test("are rejected while users are authenticated", () => {
    expect(access(strict).rejection(request({ tls: named }), "gateway")).toEqual(refused);
  });

  test.each([
    ["another path", strict, named, "other"],
    ["users are not authenticated", { ...strict, authEnabled: (): boolean => false }, named, "gateway"],
    ["certificates are not demanded", { ...strict, clientCertAuth: false }, named, "gateway"],
    ["the certificate is not verified", strict, { ...named, authorized: false }, "gateway"],
    ["it has an empty name", strict, { authorized: true, commonName: "" }, "gateway"],
    ["it has no name", strict, { authorized: true }, "gateway"],
  ] as const)("are accepted if: %s", (_what, options, tls, route) => {
    expect(access(options).rejection(request({ tls }), route)).toBeUndefined();
  });
});
