/** Keys whose lease is missing from etcd's database. odd-states.test.ts compares with real etcd. */
import { join } from "node:path";
import { expect, test } from "vitest";
import * as api from "../../../../src/api/index.ts";
import { utf8Bytes } from "../../../../src/base/bytes/bytes.ts";
import { connect, LEASE, ROOT_USER } from "../../../support/etcd-contents.ts";
import { failureOf } from "../../client/support.ts";
import { alterDatabase, etcdData, start, VERSIONS } from "./support.ts";

const KEY = "key-00003";

test("a key keeps the ID of its missing lease, also after restarts, until a grant creates the lease", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  await alterDatabase(join(dataDir, "member/snap/db"), (bucket, pairs) => {
    if (bucket === "lease") pairs.clear();
  });
  for (const value of ["after the takeover", "after a restart"]) {
    const server = await start(dataDir);
    await using client = connect(server.url, ROOT_USER);
    await client.maintenance.disarm({ memberId: 77n, alarm: "NOSPACE" });
    expect(await client.leases.list()).not.toContain(LEASE);
    expect((await failureOf(client.leases.revoke(LEASE))).reason).toBe("lease-not-found");
    await client.call(api.KvService.put, api.PutRequest.create({ key: utf8Bytes(KEY), value: utf8Bytes(value), ignoreLease: true }));
    expect(await client.get(KEY)).toMatchObject({ value, lease: LEASE });
    await server.close();
  }
  await using client = connect((await start(dataDir)).url, ROOT_USER);
  await client.leases.grant({ id: LEASE, ttlSeconds: 600 });
  await client.leases.revoke(LEASE);
  expect(await client.get(KEY)).toBeUndefined();
});
