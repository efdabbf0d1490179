/** A few minutes of an online shop's workload, for the console's screenshots. */

const STEPS = 14;
const CARTS = 24_000;
const BATCH = 120;
const AT_ONCE = 60;

const json = (value) => JSON.stringify(value, null, 2);

/**
 * Yields the number of steps, then performs one step per call. Returns the values that the
 * screenshots refer to.
 */
export async function* tell(client) {
  yield STEPS;
  await settings(client);
  await carts(client);
  const workers = await jobs(client);
  for (let node = 1; node <= 12; node++) {
    const lease = await client.lease({ ttlSeconds: 3600 });
    const key = `services/${node % 3 === 0 ? "search" : "web"}/10.0.3.${node}`;
    await client.put(key, json({ address: `10.0.3.${node}:8443`, zone: "abc"[node % 3] }), { lease: lease.id });
  }
  yield;

  let revision = 0;
  const runners = [];
  for (let step = 1; step < STEPS; step++) {
    await traffic(client, step);
    // Runners deploy one after the other; two wait most of the time.
    if (step % 3 === 1) runners.push(await claim(client, "deploy/shop", `runner-${(step * 7) % 23}`));
    if (step % 4 === 3) await runners.shift().revoke();
    if (step === 5) await client.put("features/new-basket", "on for 10 %");
    if (step === 8) revision = await client.revision();
    if (step === 10) await client.put("features/new-basket", "on for everybody");
    if (step === 11) await client.delete("features/old-search");
    if (step === 12) await client.delete("offers/spring/", { prefix: true });
    yield;
  }
  runners.push(await claim(client, "deploy/shop", "runner-21"));
  await claim(client, "leader/invoices", "invoices-2");
  await client.put(
    "config/checkout/limits",
    json({ perMinute: 900, burst: 60, accountId: "9007199254740993", paths: ["/pay", "/refund"] }),
  );
  await client.put("config/mail/sender", "shop@example.com");
  return { revision, workers };
}

async function settings(client) {
  await client.put("config/checkout/limits", json({ perMinute: 600, burst: 40, accountId: "9007199254740993", paths: ["/pay"] }));
  await client.put("config/checkout/currency", "EUR");
  await client.put("config/checkout/timeout", "2500ms");
  await client.put("config/mail/sender", "noreply@example.com");
  await client.put("config/mail/templates", "2026-03");
  await client.put("config/search/index", "products-2026-03-16");
  await client.put("config/search/weights", json({ title: 3, text: 1, tags: 1.5 }));
  await client.put("features/new-basket", "off");
  await client.put("features/old-search", "on");
  await client.put("features/gift-cards", "on");
  for (const [season, codes] of Object.entries({ spring: 14, summer: 9 }))
    for (let code = 1; code <= codes; code++)
      await client.put(`offers/${season}/${cart(code * codes).slice(6)}`, json({ percent: 5 * (1 + (code % 4)) }));
}

async function carts(client) {
  const { op } = await import("../../dist/client/index.js");
  for (let at = 0; at < CARTS; at += BATCH) {
    const puts = Array.from({ length: BATCH }, (_, i) =>
      op.put(cart(at + i), json({ items: ((at + i) % 5) + 1, total: (((at + i) * 37) % 9000) / 100 })),
    );
    await client
      .txn()
      .do(...puts)
      .commit();
  }
}

/** Returns the schedules and workers, which the caller must close. */
async function jobs(client) {
  const { schedule, WorkQueue } = await import("../../dist/client/concurrency/index.js");
  const options = { attempts: 3, backoffMs: 100, onError: () => undefined };
  const [mails, invoices] = ["mails", "invoices"].map((name) => new WorkQueue(client, name, options));
  const customer = { key: "customer-4410", ordered: true };
  await mails.add("receipt for order 7291", { id: "receipt-7291", metadata: { request: "c41f09" }, ...customer });
  for (const mail of ["shipping", "review"]) await mails.add(`${mail} of order 7291`, { id: `${mail}-7291`, ...customer });
  for (let order = 1; order <= 18; order++) await invoices.add(`order ${order}`, { delayMs: 3_600_000 });
  return [
    schedule(client, "expire-carts", "*/10 * * * * *", () => undefined),
    schedule(client, "sales-report", "0 3 * * *", () => undefined, { timeZone: "Europe/Berlin" }),
    mails.work(() => Promise.reject(mailError())),
    invoices.work(() => undefined),
  ];
}

/** It has the shop's stack trace, because the real one would show this machine's paths. */
function mailError() {
  const error = new Error("550 mailbox unavailable");
  error.stack = `${error}\n    at send (/app/mail/smtp.js:48:11)\n    at async sendReceipt (/app/mail/receipts.js:19:3)`;
  return error;
}

const cart = (number) => `carts/${((number * 7919) % 999_983).toString(36).padStart(4, "0")}`;

/** More in the middle of it. */
async function traffic(client, step) {
  const writes = Math.round(60 + 180 * Math.sin((step / STEPS) * Math.PI));
  for (let i = 0; i < writes; i += AT_ONCE) {
    await Promise.all(
      Array.from({ length: AT_ONCE }, (_, one) =>
        client.put(cart((step * 613 + i + one) % CARTS), json({ items: 2, total: (step * 31 + i) / 10 })),
      ),
    );
    await client.range("config/", { prefix: true });
  }
}

/** Creates a key as locks and elections do: below the name, and ending in the lease ID. */
async function claim(client, name, who) {
  const lease = await client.lease({ ttlSeconds: 600 });
  await client.put(`${name}/${BigInt(lease.id).toString(16)}`, who, { lease: lease.id });
  return { revoke: () => lease.close() };
}
