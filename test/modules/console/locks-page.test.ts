/** The Locks page names no waiter as a holder, and no address breaks the console. */
import { describe, expect, it } from "vitest";
import { openSession } from "../../../src/client/concurrency/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { isGone, signIn, unlock, withBrowser } from "./page-steps.ts";
import { addUser, memberWithConsole } from "./queue-support.ts";

const use = withBrowser();

describe("Locks", { timeout: 300_000 }, () => {
  it("does not guess whether a client waits for an older key under its lock's name", async () => {
    await using member = await memberWithConsole();
    const { client } = member;
    await using inner = await client.lease({ ttlSeconds: 600 });
    await using remote = createClient({ endpoints: member.clientUrls });
    await using outer = await openSession(remote);
    await client.put(`orders/42/${inner.id.toString(16)}`, "", { lease: inner.id });
    // It holds the lock. `etcdctl lock orders` writes the same key and value, but waits.
    await outer.mutex("orders").lock();
    await using session = await openSession(client, { identity: "web-1" });
    await client.put("users/data", "");
    await session.mutex("users").lock();
    await use(member, "locks/orders", async (page) => {
      const claims = page.page.locator(".queue > li");
      await page.sees(
        page.page.getByRole("row", { name: /^orders Lease \w+ unless it is an etcd client, which waits for orders\/42\/.* 0$/ }),
      );
      await page.sees(page.page.getByRole("row", { name: /^users web-1 / }));
      await page.sees(claims.filter({ hasText: /^Holder or waiter/ }));
      await page.sees("holding or waiting");
      await unlock(page);
      await claims.getByRole("link", { name: "Open lease" }).click();
      await page.page.getByRole("button", { name: "Revoke lease" }).click();
      await page.sees(page.page.getByRole("dialog").getByText(/holds the lock orders, unless it is an etcd client/));
      await client.delete("orders/42/", { prefix: true });
      await page.go("#/locks/orders");
      await page.sees(claims.getByText("Holder", { exact: true }));
    });
  });

  it("names the holder before it revokes a lease, and then shows the next one", async () => {
    await using member = await memberWithConsole();
    await using first = await openSession(member.client, { identity: "stuck-runner" });
    await using second = await openSession(member.client, { identity: "next-runner" });
    await first.mutex("deploy").lock();
    const waiting = second.mutex("deploy").lock();
    await use(member, `locks/?view=${first.lease.id}`, async (page) => {
      await unlock(page);
      await page.page.getByRole("button", { name: "Revoke lease" }).click();
      await page.sees(page.page.getByRole("dialog").getByText(/stuck-runner.*holds.*deploy/));
      await page.page.getByRole("dialog").locator("[type=submit]").click();
      await page.sees(page.page.locator(".queue > li").filter({ hasText: /^Holder.*next-runner/ }));
    });
    await waiting;
  });

  it("does not offer to revoke a lease whose keys the user cannot write", async () => {
    await using member = await memberWithConsole();
    const lease = await member.client.lease({ ttlSeconds: 600 });
    await member.client.put("theirs/a", "", { lease: lease.id });
    await addUser(member.client, "ann", "READWRITE", "mine/");
    await member.client.auth.grantPermission("ann", { type: "READ", key: "theirs/", prefix: true });
    await addUser(member.client, "root");
    await member.client.auth.enable();
    await use(member, `locks/?view=${lease.id}`, async (page) => {
      await signIn(page, "ann");
      await page.sees(page.page.getByRole("button", { name: "Revoke lease", disabled: true }));
    });
  });
});

describe("an address", { timeout: 300_000 }, () => {
  it("opens a lease by the ID that the page shows", async () => {
    await using member = await memberWithConsole();
    await using lease = await member.client.lease({ ttlSeconds: 600 });
    await use(member, `locks/?view=${lease.id.toString(16)}`, (page) => page.sees("granted TTL"));
  });

  it.for([
    ["locks/?view=nonsense", "is not a lease ID"],
    ["locks/?view=99999999999999999999", "is not a lease ID"],
    ["changes/?key=a&view=nonsense", "Select a change"],
    ["changes/?view=compare&span=x-y", "From revision"],
    ["jobs/?view=%ff&tab=nonsense&job=%00", "No queue of this name"],
  ] as const)("with a bad field leaves the pages working: %s", async ([place, text]) => {
    await using member = await memberWithConsole();
    await use(member, place, async (page) => {
      await page.sees(text);
      await page.go("#/storage/");
      await page.sees("Database size");
    });
  });

  it("leaves the other pages working if its page throws", async () => {
    await using member = await memberWithConsole();
    await use(member, "access/", async (page) => {
      await page.page.route("**/api/leases", (route) => route.fulfill({ json: { count: 1, rank: 0, leases: [{ id: "no number" }] } }));
      await page.go("#/locks/");
      await page.sees("This page failed");
      await page.go("#/storage/");
      await page.sees("Database size");
      await isGone(page.page.getByText("This page failed"));
      expect(page.faults.splice(0).join()).toContain("BigInt");
    });
  });
});
