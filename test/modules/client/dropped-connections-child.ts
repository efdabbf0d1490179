/**
 * A client with default TLS settings. It needs its own process, which trusts the test's CA as it
 * would a public one. Arguments: the endpoint and the transport.
 */
import { once } from "node:events";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, httpJson } from "../../../src/client/index.ts";

const [, , endpoint = "", transport] = process.argv;
const client = createClient({ endpoints: [endpoint], transport: transport === "gRPC" ? grpc() : httpJson(), watchSilenceMs: 1000 });
const watch = client.watch("key");
await watch.ready;
// Fills the pool with connections that will be dead.
await Promise.all(Array.from({ length: 100 }, () => client.get("key")));
console.log("connected");

await once(process.stdin.resume(), "end");
const put = (): Promise<unknown> => client.put("key", "new", { timeoutMs: 1000 }).catch(put);
await put();
console.log(`watched ${(await watch.next()).value?.events[0]?.key}`);
client.close();
