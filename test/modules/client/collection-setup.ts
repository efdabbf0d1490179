/** The stores on which the tests of collections run. */
import { onTestFinished } from "vitest";
import { type EtcdClient, localClient } from "../../../src/client/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";

export async function started(): Promise<EtcdClient> {
  const etcd = await startTestEtcd();
  onTestFinished(() => etcd.close());
  return etcd.client;
}

/** Returns the clients of root, and of a user with these permissions on prefixes. */
export async function withRole(
  permissions: Readonly<Record<string, "READ" | "READWRITE">>,
): Promise<[root: EtcdClient, tenant: EtcdClient]> {
  const server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [], bcryptCost: 4 });
  onTestFinished(() => server.close());
  await server.ready;
  const { auth } = server.client;
  await auth.addRole("tenant");
  for (const [key, type] of Object.entries(permissions)) await auth.grantPermission("tenant", { type, key, prefix: true });
  for (const name of ["root", "tenant"]) {
    await auth.addUser(name, "secret");
    await auth.grantRole(name, name);
  }
  await auth.enable();
  const login = (username: string): EtcdClient => {
    const client = localClient({
      members: [{ name: "a", services: () => server.services }],
      credentials: { username, password: "secret" },
    });
    onTestFinished(() => client.close());
    return client;
  };
  return [login("root"), login("tenant")];
}

/** The prefix of the keys of the only registered index with this name. */
export async function folderOf(client: EtcdClient, collection: string, index: string): Promise<string> {
  const { keys } = await client.keys(`${collection}/indexes/${index}.`, { prefix: true });
  if (keys.length !== 1) throw new Error(`${keys.length} indexes have the name ${index}`);
  return `${keys[0]?.key.replace("/indexes/", "/index/")}/`;
}
