/** A view that is no longer updated must not serve its old values. */
import { expect, it } from "vitest";
import { observeLeader, ServiceRegistry } from "../../../src/client/concurrency/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const withReason = (reason: string): Error => expect.objectContaining({ reason });

it("a view throws while its permission is revoked, and resumes with the changes that it missed", async () => {
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
  const connect = (username: string) => createClient({ endpoints: etcd.endpoints, credentials: { username, password: "pw" } });
  await using root = connect("root");
  const permission = { type: "READ", key: "app/", prefix: true } as const;
  await root.auth.addRole("app");
  await root.auth.grantPermission("app", permission);
  for (const name of ["root", "app"]) {
    await root.auth.addUser(name, "pw");
    await root.auth.grantRole(name, name);
  }
  await root.auth.enable();
  await root.put("app/flag", "on");
  await using app = connect("app");
  const view = app.view("app/");
  const changes: unknown[] = [];
  view.onChange((change) => changes.push(change));
  const waits = [view.until(() => undefined), observeLeader(app, "app/election").next()].map((wait) => wait.catch((error) => error.reason));
  await view.ready;
  expect(view.list()).toHaveLength(1);

  await root.auth.revokePermission("app", permission);
  await root.put("app/flag", "off");
  expect(await Promise.all(waits)).toEqual(["permission-denied", "permission-denied"]);
  for (const read of [() => view.get("app/flag"), () => view.has("app/flag"), () => view.list(), () => view.size])
    expect(read).toThrow(withReason("permission-denied"));
  await expect(view.atLeast(1)).rejects.toThrow(withReason("permission-denied"));

  await root.auth.grantPermission("app", permission);
  await eventually("the view has resumed", () => changes.length > 0);
  expect(changes).toMatchObject([{ resynchronized: true, events: [{ kv: { value: "off" } }] }]);
  await view.atLeast((await root.put("app/flag", "later")).revision);
  expect(view.get("app/flag")?.value).toBe("later");
});

it("an ended discovery does not keep its providers", async () => {
  await using etcd = await startTestEtcd();
  const registry = new ServiceRegistry(etcd.client);
  await using provider = registry.register("mail", { address: "a:25" });
  await provider.ready;
  const stop = new AbortController();
  const mail = registry.discover("mail", { signal: stop.signal });
  await mail.ready;
  expect(mail.pick()?.address).toBe("a:25");
  stop.abort();
  expect(() => mail.pick()).toThrow(withReason("canceled"));
});
