/** Programs for the exports that release 0.2.0 added. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { type Disk, startEtcd } from "holdfast";
import { type Codec, createClient, type DeletedPair, type EtcdClient, json, type ViewOptions } from "holdfast/client";
import { type LeaderOptions, openSession } from "holdfast/concurrency";
import { grpc } from "holdfast/grpc";
import { msgpack } from "holdfast/msgpack";
import { z } from "zod";

export async function past(client: EtcdClient): Promise<void> {
  await client.put("past/a", "1");
  await client.put("past/a", "2");
  await client.delete("past/a");
  equal((await client.history("past/a")).length, 3);
  const deleted: DeletedPair[] = await client.deleted("past/");
  deepEqual(
    deleted.map(({ kv, revision }) => [kv.key, kv.value, revision - kv.modRevision]),
    [["past/a", "2", 1]],
  );
}

export async function schemas(client: EtcdClient): Promise<void> {
  const settings = client.namespace("settings/", { port: z.number() });
  await settings.put("port", 80);
  equal((await settings.get("port"))?.value, 80);
  await rejects(client.withValues(json(z.number().positive())).put("settings/port", -1));

  const codec: Codec<Map<string, Date>> = msgpack();
  ok(codec.takesBytes);
  const value = new Map([["a", new Date(7)]]);
  await client.withValues(codec).put("packed", value);
  deepEqual((await client.withValues(codec).get("packed"))?.value, value);

  await client.put("undecodable/a", "{");
  const reasons: string[] = [];
  const viewOptions: ViewOptions = { onUndecodable: (error) => void reasons.push(error.reason) };
  const view = client.withValues(json()).view("undecodable/", viewOptions);
  await view.ready;
  view.close();
  deepEqual(reasons, ["undecodable"]);
}

export async function sessionEnd(client: EtcdClient): Promise<void> {
  const leaderOptions: LeaderOptions<string> = { identity: "host-1" };
  ok(leaderOptions);
  const session = await openSession(client, { ttlSeconds: 60 });
  await client.put("ends with the session", "1", { lease: session.lease.id });
  await session.end();
  equal(await client.get("ends with the session"), undefined);
}

export async function inThread(): Promise<void> {
  const optional: Pick<Disk, "link" | "freeBytes"> = { link: async () => undefined, freeBytes: async () => 1 };
  ok(optional);
  const server = await startEtcd({ thread: true, inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [] });
  await server.ready;
  await server.client.put("thread", "1");
  const channel = grpc().connect(server.clientUrls[0] as string);
  await channel.connection?.connect();
  ok(channel.connection?.ready);
  channel.close();
  const client = createClient({ endpoints: server.clientUrls });
  equal((await client.get("thread"))?.value, "1");
  client.close();
  await server.close();
}
