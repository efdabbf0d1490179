import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { ServiceRegistry } from "../../../src/client/concurrency/index.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";
import { failureOf, faultyClient } from "./support.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
const WAIT = { timeoutMs: 4000 };

describe("a view that is still loading", () => {
  it("resolves until() for an existing key, without reporting a change", async () => {
    await etcd().client.put("sent/1", "jane");
    const view = etcd().client.view("sent/");
    const changes: unknown[] = [];
    view.onChange((change) => changes.push(change));
    expect(await view.until(() => view.list()[0]?.value, WAIT)).toBe("jane");
    expect(changes).toEqual([]);
  });

  it("throws on a read, and makes until() wait", async () => {
    await etcd().client.put("banned/eve", "");
    const view = etcd().client.view("banned/");
    for (const read of [() => view.has("banned/eve"), () => view.get("banned/eve"), () => view.size, () => view.list(), () => [...view]])
      expect(read).toThrow(expect.objectContaining({ reason: "invalid-use" }));
    expect(await view.until(() => view.list(), WAIT)).toHaveLength(1);
    view.close();
    expect(view.has("banned/eve")).toBe(true);
  });

  it("throws the reason on a read if it has ended without loading", async () => {
    const view = etcd().client.view("banned/", { signal: AbortSignal.abort() });
    await failureOf(view.ready);
    expect(() => view.size).toThrow(expect.objectContaining({ reason: "canceled" }));
  });

  it("rejects until() with the condition's error", async () => {
    const view = etcd().client.view("none/");
    await expect(view.until(() => JSON.parse("{"), WAIT)).rejects.toThrow(SyntaxError);
  });

  it("treats false as a result of until()", async () => {
    expect(
      await etcd()
        .client.view("none/")
        .until(() => false),
    ).toBe(false);
  });

  it("does not mistake a key for absent in untilTrue()", async () => {
    const { client } = etcd();
    await client.put("busy", "");
    const view = client.view("busy");
    const gone = view.untilTrue(() => !view.has("busy"), WAIT).then(() => view.revision);
    await view.ready;
    const { revision } = await client.delete("busy");
    expect(await gone).toBe(revision);
    await view.untilTrue(() => view.size === 0, WAIT);
  });

  it("ends untilTrue() on a timeout, a faulty condition and close()", async () => {
    const view = etcd().client.view("none/");
    await expect(view.untilTrue(() => JSON.parse("{"))).rejects.toThrow(SyntaxError);
    expect((await failureOf(view.untilTrue(() => false, { timeoutMs: 1 }))).reason).toBe("deadline-exceeded");
    for (const faulty of [true, async () => false]) expect((await failureOf(view.untilTrue(faulty as never))).reason).toBe("invalid-use");
    const waiting = failureOf(view.untilTrue(() => false));
    view.close();
    expect((await waiting).reason).toBe("client-closed");
  });

  it("lists the providers of a service after an early pick()", async () => {
    const registry = new ServiceRegistry(etcd().client);
    const provider = registry.register("mail", { address: "a:25" });
    onTestFinished(() => provider.close());
    await provider.ready;
    const mail = registry.discover("mail");
    expect(() => mail.pick()).toThrow("has not loaded yet");
    expect((await mail.waitForOne(WAIT)).address).toBe("a:25");
  });

  it("lets a signal end waitForOne()", async () => {
    const client = faultyClient(etcd(), { refuse: () => true });
    onTestFinished(() => client.close());
    const waiting = new ServiceRegistry(client).discover("mail").waitForOne({ signal: AbortSignal.abort() });
    expect((await failureOf(waiting)).reason).toBe("canceled");
  });
});
