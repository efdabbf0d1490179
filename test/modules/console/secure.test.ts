/**
 * The console over TLS, where a certificate says who calls; and what is remembered of those who
 * write.
 */
import { request } from "node:https";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { AboutResponse, WritesResponse } from "../../../src/console/ui/contract.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/waiting.ts";
import type { SecureMember } from "../tls/support.ts";
import { b64 } from "./support.ts";
import { memberWithUsers } from "./users.ts";

const authority = new TestAuthority();
const OURS = { "Content-Type": "application/json", "X-Holdfast-Console": "1" };
let member: SecureMember;

beforeAll(async () => {
  member = await memberWithUsers(authority);
});

afterAll(() => member[Symbol.asyncDispose]());

/** A call as the named user's browser makes it. */
function callAs(
  commonName: string,
  path: string,
  body: object,
  headers: Record<string, string> = OURS,
): Promise<{ status: number; answer: unknown }> {
  const { cert, key } = authority.issue({ commonName });
  return new Promise((resolve, reject) => {
    const call = request(
      `${member.url}/console/api/${path}`,
      { method: "POST", agent: false, ca: authority.ca, cert, key, headers },
      (response) => {
        const parts: Buffer[] = [];
        response.on("data", (part: Buffer) => parts.push(part));
        response.on("end", () => resolve({ status: response.statusCode ?? 0, answer: JSON.parse(Buffer.concat(parts).toString()) }));
      },
    );
    call.on("error", reject);
    call.end(JSON.stringify(body));
  });
}

test("a certificate names the user, for the console's own calls and for those of /v3/", async () => {
  const about = (await callAs("anna", "about", {})).answer as AboutResponse;
  expect(about.auth).toEqual({ enabled: true, user: "anna", by: "certificate", isRoot: false });
  expect(about.openToPages).toBe(false);
  expect(await callAs("anna", "call/kv/put", { key: b64("a/1"), value: b64("mine") })).toMatchObject({ status: 200 });
  expect(await callAs("anna", "call/kv/put", { key: b64("b"), value: "" })).toMatchObject({ status: 403, answer: { code: 7 } });
  expect(await callAs("anna", "tree", { prefix: b64("a/") })).toMatchObject({ status: 200, answer: { count: 1 } });
  expect(await callAs("anna", "tree", {})).toMatchObject({ status: 403, answer: { reason: "permission-denied" } });
  // The browser shows the certificate for other pages, too.
  for (const path of ["about", "call/kv/put"]) {
    expect(await callAs("anna", path, { key: b64("a/2") }, { ...OURS, "Sec-Fetch-Site": "cross-site" })).toMatchObject({
      status: 403,
      answer: { reason: "console-foreign-page" },
    });
    expect(await callAs("anna", path, { key: b64("a/2") }, { "Content-Type": "text/plain", Origin: "https://evil.example" })).toMatchObject(
      { status: 403 },
    );
  }
});

test("writes record their author in the log and for the page, without values", async () => {
  const txn = { success: [{ requestPut: { key: b64("a/3"), value: b64("secret") } }, { requestDeleteRange: { key: b64("a/1") } }] };
  await callAs("root", "call/kv/txn", txn);
  const writesOf = async (user: string): Promise<WritesResponse["writes"]> =>
    ((await callAs(user, "writes", {})).answer as WritesResponse).writes;
  const all = await eventually(async () => {
    const writes = await writesOf("root");
    return writes.length === 3 && writes;
  });
  expect(all).toMatchObject([
    { user: "root", action: "Txn", succeeded: true, keys: [b64("a/3"), b64("a/1")], count: 2 },
    { user: "anna", action: "Put", succeeded: false, keys: [b64("b")] },
    { user: "anna", action: "Put", succeeded: true, keys: [b64("a/1")], count: 1 },
  ]);
  expect((await writesOf("anna")).map(({ user }) => user)).toEqual(["anna", "anna"]);
  expect(await writesOf("nobody")).toEqual([]);
  const lines = member.lines.filter(({ message }) => message === "write through the console");
  expect(lines).toHaveLength(3);
  expect(lines[2]?.fields).toMatchObject({ user: "root", action: "Txn", keys: ["a/3", "a/1"] });
  expect(JSON.stringify([all, lines])).not.toMatch(new RegExp(`secret|mine|${b64("secret")}|${b64("mine")}`));
});
