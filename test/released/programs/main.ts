/** Runs all programs, those that need a member on one that is embedded here, and names each that is done. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient } from "holdfast/client";
import { grpc } from "holdfast/grpc";
import * as additions from "./additions.ts";
import * as administration from "./administration.ts";
import * as codecs from "./codecs.ts";
import { ended, started } from "./embedding.ts";
import * as jobs from "./jobs.ts";
import * as keys from "./keys.ts";
import * as replicas from "./replicas.ts";
import * as testing from "./testing.ts";
import * as together from "./together.ts";
import * as ways from "./ways.ts";

const server = await started();
const client = createClient({ endpoints: server.clientUrls });

async function run(name: string, program: () => Promise<void>): Promise<void> {
  try {
    await program();
  } catch (error) {
    throw new Error(`the program ${name} failed`, { cause: error });
  }
  console.log(name);
}

for (const programs of [keys, together, codecs])
  for (const [name, program] of Object.entries(programs)) await run(name, () => program(client));
const overGrpc = createClient({ endpoints: server.clientUrls, transport: grpc() });
for (const [name, program] of Object.entries(additions)) await run(name, () => program(overGrpc));
overGrpc.close();
await run("leases", () => administration.leases(client));
await run("members", () => administration.members(client));
await run("users", () => administration.users(client, () => ways.asRoot(server)));
await run("network", () => ways.network(server));
await run("withinTheProcess", () => ways.withinTheProcess(server));
await run("errors", () => ways.errors(client));
for (const [name, program] of Object.entries(jobs)) await run(name, () => program(client.namespace("recipes/")));
client.close();
await run("ended", () => ended(server));
for (const [name, program] of Object.entries(testing)) await run(name, program);

const directory = mkdtempSync(join(tmpdir(), "holdfast-released-"));
// These two take seconds, because they found a cluster over the network.
const { listOfPeers: _list, dnsName: _name, ...quick } = replicas;
const chosen = process.env.HOLDFAST_TESTS === "full" ? replicas : quick;
try {
  for (const [name, program] of Object.entries(chosen)) await run(name, () => program(join(directory, name)));
} finally {
  rmSync(directory, { recursive: true, force: true });
}
