/**
 * What a page does with the client; the endpoint is in the page's address. It tells its own server
 * how it went.
 */
import { createClient } from "../../../src/client/index.ts";

declare const location: { readonly search: string; readonly origin: string };
declare const fetch: (url: string, init: { method: "POST"; body: string }) => Promise<unknown>;

async function use(endpoint: string): Promise<unknown> {
  const client = createClient({ endpoints: [endpoint] });
  const watch = client.watch("page/", { prefix: true });
  await watch.ready;
  const lease = await client.lease({ ttlSeconds: 60 });
  await client.put("page/a", "ü €", { lease: lease.id });
  const event = (await watch.next()).value?.events[0];
  const view = client.view("page/");
  await view.ready;
  const viewed = view.get("page/a")?.value;
  await lease.renew();
  await lease.close();
  const left = await client.count("page/", { prefix: true });
  client.close();
  return { origin: location.origin, event: event?.key, viewed, left };
}

const endpoint = new URLSearchParams(location.search).get("endpoint") as string;
use(endpoint).then(
  (result) => fetch("/result", { method: "POST", body: JSON.stringify(result) }),
  (error: unknown) => fetch("/result", { method: "POST", body: JSON.stringify({ error: String(error) }) }),
);
