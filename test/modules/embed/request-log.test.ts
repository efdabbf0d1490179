/** The log line by which operators find expensive callers: etcd's "request stats". */
import { expect, onTestFinished, test } from "vitest";
import type { LogFields, Logger } from "../../../src/base/logger.ts";
import { compare, createClient, op } from "../../../src/client/index.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";

interface Line {
  readonly level: string;
  readonly fields: LogFields;
}

/** What a member logs of the requests of one gRPC client and one of the JSON gateway. */
async function linesOf(config: EtcdConfig): Promise<Line[]> {
  const lines: Line[] = [];
  const log =
    (level: string) =>
    (fields: LogFields, message: string): void => {
      if (message === "request stats") lines.push({ level, fields });
    };
  const logger: Logger = { debug: log("debug"), info: log("info"), warn: log("warn"), error: log("error"), child: () => logger };
  const server = await startEtcd({ inMemory: true, listenPeerUrls: [], listenClientUrls: "http://127.0.0.1:0", logger, ...config });
  onTestFinished(() => server.close());
  await server.ready;
  const [url] = server.clientUrls as [string];
  const client = createClient({ endpoints: [url] });
  onTestFinished(() => client.close());
  await client.put("a", "a secret");
  await client.range("a", { prefix: true, limit: 3 });
  await client
    .txn()
    .if(compare.value("a", "=", "a secret"))
    .do(op.put("b\n", "a secret"), op.get("a"))
    .commit();
  await client.delete("a");
  await client.cluster.members();
  const json = await fetch(`${url}/v3/kv/put`, { method: "POST", body: JSON.stringify({ key: "YQ==", value: "YWFh" }) });
  expect(json.status).toBe(200);
  return lines;
}

test("logs each slow request, without its values", async () => {
  const lines = await linesOf({ warningUnaryRequestDuration: 0 });
  expect(JSON.stringify(lines)).not.toContain("secret");
  const shown = lines.map(({ level, fields }) => [
    level,
    fields["response type"],
    fields["request count"],
    fields["response count"],
    fields["request content"],
  ]);
  expect(shown).toEqual([
    ["warn", "/etcdserverpb.KV/Put", 1, 0, 'key:"a" value_size:8 '],
    ["warn", "/etcdserverpb.KV/Range", 0, 1, 'key:"a" range_end:"b" limit:3'],
    [
      ...["warn", "/etcdserverpb.KV/Txn", 2, 0],
      'compare:<target:VALUE key:"a" value_size:8 > success:<request_put:<key:"b\\n" value_size:8 > request_range:{key:"a"}> failure:<>',
    ],
    ["warn", "/etcdserverpb.KV/DeleteRange", 0, 1, 'key:"a"'],
    ["warn", "/etcdserverpb.Cluster/MemberList", -1, -1, ""],
    ["warn", "/etcdserverpb.KV/Put", 1, 0, 'key:"a" value_size:3 '],
  ]);
  for (const { fields } of lines) {
    expect(fields.remote).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(fields["time spent"]).toMatch(/^[\d.]+(µs|ms|s)$/);
    expect(fields["start time"]).toMatch(/^\d{4}-\d\d-\d\dT[\d:]+\.\d{6}Z$/);
  }
  expect(lines[0]?.fields).toMatchObject({ "request size": 13, "response size": expect.any(Number) });
  expect(new Set(lines.map(({ fields }) => fields.remote)).size).toBe(2);
});

test("logs fast requests only at level debug", async () => {
  expect((await linesOf({ warningUnaryRequestDuration: "1h" })).length).toBe(0);
  const lines = await linesOf({ warningUnaryRequestDuration: "1h", logLevel: "debug" });
  expect(lines.map(({ level }) => level)).toEqual(Array(6).fill("debug"));
});
