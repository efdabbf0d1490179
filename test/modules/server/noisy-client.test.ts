/** The scheduler of a real member, with and without a client thread. */
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { Connection } from "../../bench/grpc-client.ts";
import { ALL_KEYS, put, range } from "../../bench/large/requests.ts";
import { fillForNoise } from "../../bench/overload/noise.ts";
import { prepareBuild } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";

const LIST = { ...ALL_KEYS, keysOnly: true };

describe.each([0, 1])("with %i client threads", (threads) => {
  let member: EtcdServer;
  let url: string;

  beforeAll(async () => {
    if (threads > 0) prepareBuild();
    member = await startEtcd({ inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [], threads });
    await member.ready;
    url = member.clientUrls[0] as string;
    await fillForNoise(url);
    return () => member.close();
  }, 120_000);

  const metric = async (name: string, queue: string): Promise<number> =>
    Number(new RegExp(`holdfast_scheduler_${name}_total\\{queue="${queue}"\\} (.*)`).exec(await member.metrics.text())?.[1]);

  test("a quiet connection's list passes those of a noisy one, which are dropped when it closes", async () => {
    using quiet = new Connection(url);
    const noisy = new Connection(url);
    const lists = Array.from({ length: 200 }, () => range(noisy, LIST));
    await lists[0];
    await range(quiet, LIST);
    noisy[Symbol.dispose]();
    await Promise.allSettled(lists);
    await eventually("most lists never started", async () => (await metric("dropped", "scan")) > 100);
    expect(await metric("wait_seconds", "scan")).toBeGreaterThan(0);
  });

  test("a burst of writes on one connection keeps its order", async () => {
    using connection = new Connection(url);
    const revisions = await Promise.all(Array.from({ length: 5000 }, () => put(connection, 0, 10)));
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
  });

  test("the ranking names the user who costs most, not the one with the most requests", async () => {
    const { auth, diagnostics } = member.services;
    for (const name of ["root", "lister", "chatty"]) {
      await auth.userAdd(api.AuthUserAddRequest.create({ name, password: "secret" }), {});
      await auth.userGrantRole({ user: name, role: "root" }, {});
    }
    await auth.authEnable({}, {});
    const clientOf = (username: string) => {
      const client = createClient({ endpoints: [url], transport: grpc(), credentials: { username, password: "secret" } });
      onTestFinished(() => client.close());
      return client.raw();
    };
    const [lister, chatty] = [clientOf("lister"), clientOf("chatty")];
    for (let n = 0; n < 10; n++) await lister.range("/", { prefix: true });
    for (let n = 0; n < 30; n++) await chatty.get("flag");
    // This collects the thread's counts.
    await member.metrics.text();
    const { token } = await auth.authenticate({ name: "root", password: "secret" }, {});
    const report = JSON.stringify(await diagnostics.report(api.ReportRequest.create({}), { token }));
    expect(report.match(/127\.0\.0\.1 \(\w+\)/g)?.slice(0, 2)).toEqual(["127.0.0.1 (lister)", "127.0.0.1 (chatty)"]);
  });
});
