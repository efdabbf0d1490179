import { createServer } from "node:net";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { createClient } from "../../../src/client/index.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyMembers, WAYS } from "./support.ts";

async function addressOfNobody(): Promise<string> {
  const server = createServer();
  const port = await new Promise<number>((resolve) => {
    server.listen(0, "127.0.0.1", () => resolve((server.address() as { port: number }).port));
  });
  await new Promise((resolve) => server.close(resolve));
  return `http://127.0.0.1:${port}`;
}

describe("errors lead to the cause", () => {
  const etcd = useTestEtcd({ before: beforeAll, after: afterAll }, { listen: true });

  it("unreachable endpoints cause an early warning, and the final error has the cause", async () => {
    const warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
    const endpoints = [await addressOfNobody(), await addressOfNobody()];
    const client = createClient({ endpoints });
    const controller = new AbortController();
    const read = failureOf(client.get("a", { signal: controller.signal }));
    await eventually(() => expect(warnings).toHaveBeenCalled());
    const text = String(warnings.mock.calls[0]?.[0]);
    for (const endpoint of endpoints) expect(text).toContain(endpoint);
    expect(text).toContain("ECONNREFUSED");
    controller.abort();
    await read;
    // The call has a cause only if one connection is refused before its deadline.
    const error = await failureOf(client.get("a", { timeoutMs: 1000 }));
    expect(error).toMatchObject({ reason: "deadline-exceeded", cause: { reason: "unavailable", requestSent: false } });
    expect(warnings).toHaveBeenCalledTimes(1);
    client.close();
    warnings.mockRestore();
  });

  it("a call that times out while all endpoints are in backoff has the previous call's error as its cause", async () => {
    const clock = new ManualClock();
    const transport = faultyMembers([{ name: "m", services: () => etcd().server.services }], { refuse: () => true });
    await using client = createClient({ endpoints: ["m"], transport, clock });
    const refusal = await failureOf(client.get("a", { retry: "never" }));
    const late = failureOf(client.get("a", { timeoutMs: 1 }));
    clock.advance(1);
    expect(await late).toMatchObject({ reason: "deadline-exceeded", cause: refusal });
  });

  it.each(WAYS)("the stack includes the calling line, $name", async ({ connect }) => {
    const client = connect(etcd());
    const stackOf = async (call: () => Promise<unknown>): Promise<string> => {
      try {
        await call();
      } catch (error) {
        return (error as Error).stack ?? "";
      }
      return "no error";
    };
    const ownLine = /causes\.test\.ts/;
    expect(await stackOf(async () => await client.put("a", "b", { lease: 12345n }))).toMatch(ownLine);
    expect(await stackOf(async () => await client.get("a", { revision: 1_000_000 }))).toMatch(ownLine);
    expect(await stackOf(async () => await client.range("a", { revision: 1_000_000 }))).toMatch(ownLine);
    client.close();
  });

  it.each([
    [{ endpoints: "http://127.0.0.1:2379" }, 'endpoints must be a list of URLs, not "http://127.0.0.1:2379"'],
    [{ hosts: ["a"] }, "createClient has no option hosts; did you mean endpoints?"],
    [{ endpoints: ["http://a"], retries: 3 }, /^createClient has no option retries; valid options are endpoints, /],
    [{ endpoints: ["http://a"], credentials: "root:secret" }, "credentials must be { username, password }, both strings"],
    [{ endpoints: ["http://a"], credentials: { user: "root", password: "secret" } }, /^credentials must be/],
    [{ endpoints: ["http://a"], timeoutMs: "5s" }, 'timeoutMs must be a number of milliseconds, not "5s"'],
  ])("the error explains the invalid options %j", (options, message) => {
    expect(() => createClient(options as never)).toThrow(
      expect.objectContaining({ reason: "invalid-use", message: expect.stringMatching(message) }),
    );
  });

  it("the error names a lease id that was passed as a number", async () => {
    const client = createClient({ endpoints: etcd().endpoints });
    const error = await failureOf(client.put("a", "b", { lease: 5 as unknown as bigint }));
    expect(error).toMatchObject({ reason: "invalid-use", message: expect.stringContaining("not 5") });
    client.close();
  });
});
