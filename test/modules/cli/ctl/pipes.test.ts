/** The client tool in shell scripts: pipes, redirections, large output and binary input. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { constants, readFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import * as api from "../../../../src/api/index.ts";
import { utf8Bytes } from "../../../../src/base/bytes/bytes.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { type EtcdServer, startEtcd } from "../../../../src/embed/start-etcd.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { answer, GrpcStub } from "../../../support/grpc-stub.ts";
import { PackedPackage } from "../../../support/packed.ts";
import { eventually } from "../../../support/waiting.ts";
import { grpcFrame } from "../../transports/grpc/h2-client.ts";
import { runCtl } from "./support.ts";

const VALUE = "v".repeat(1_000_000);
const abbreviated = (output: string): string => output.replaceAll(/v{100,}/g, ({ length }) => `<${length}>`);

let packed: PackedPackage;
let server: EtcdServer;
let url: string;

beforeAll(async () => {
  packed = PackedPackage.make();
  url = `http://127.0.0.1:${await freePorts(1)}`;
  server = await startEtcd({ inMemory: true, listenClientUrls: url, advertiseClientUrls: url, listenPeerUrls: [], logger: silentLogger });
  await server.ready;
  await server.services.kv.put(api.PutRequest.create({ key: utf8Bytes("large"), value: utf8Bytes(VALUE) }), {});
}, 180_000);

afterAll(async () => {
  await packed?.close();
  await server?.close();
});

/** Runs a shell script in which `"$@"` is the tool. */
function shell(script: string): ChildProcessWithoutNullStreams {
  const tool = [process.execPath, packed.commands.holdfastctl as string, "--endpoints", url];
  const child = spawn("bash", ["-o", "pipefail", "-c", script, "bash", ...tool]);
  onTestFinished(() => void child.kill("SIGKILL"));
  return child;
}

async function outcomeOf(script: string): Promise<[status: unknown, stdout: string]> {
  const child = shell(script);
  const [[status], stdout] = await Promise.all([once(child, "exit"), text(child.stdout)]);
  return [status, abbreviated(stdout)];
}

const SLOW_READER = '{ read -r line; echo "$line"; sleep 0.5; cat; }';

test("a slow reader gets the whole output", async () => {
  expect(await outcomeOf(`"$@" get large | ${SLOW_READER}`)).toEqual([0, "large\n<1000000>\n"]);
});

test("a reader that stops early does not fail a command that succeeded", async () => {
  expect(await outcomeOf('"$@" get large | head -n 1')).toEqual([0, "large\n"]);
});

test("a full disk fails the command", async () => {
  expect(await outcomeOf('"$@" get large >/dev/full')).toEqual([1, ""]);
});

test.each([
  ["succeeds if the file takes all of it", "unlimited", 0, /^large\n<1000000>\n$/],
  ["fails if the file takes only a part", "8", 1, /^Error: cannot write the output: EFBIG/],
])("output to a file %s", async (_, blocks, status, output) => {
  const script = `file=$(mktemp); trap 'rm "$file"' EXIT; ulimit -f ${blocks}; "$@" get large 2>&1 >"$file" && cat "$file"`;
  expect(await outcomeOf(script)).toEqual([status, expect.stringMatching(output)]);
});

test("watch prints a whole event before it runs the program for it", async () => {
  const key = utf8Bytes("watched");
  await server.services.kv.put(api.PutRequest.create({ key, value: utf8Bytes(VALUE) }), {});
  const { header } = await server.services.kv.put(api.PutRequest.create({ key, value: utf8Bytes("new") }), {});
  const script = `"$@" watch watched --prev-kv --rev ${header?.revision} -- sh -c 'echo ran; false' | ${SLOW_READER}`;
  expect(await outcomeOf(script)).toEqual([1, "PUT\nwatched\n<1000000>\nwatched\nnew\nran\n"]);
});

test("a leader that loses its lease exits although nobody reads its output", async () => {
  // In hexadecimal, the proposal takes 480 KB.
  const child = shell(`exec "$@" elect --hex office ${VALUE.slice(0, 120_000)}`);
  await once(child.stdout, "readable");
  const { leases } = await server.services.lease.leaseLeases(api.LeaseLeasesRequest.create(), {});
  for (const lease of leases) await server.services.lease.leaseRevoke(api.LeaseRevokeRequest.create(lease), {});
  await eventually("the tool to exit", () => child.exitCode !== null);
  expect(child.exitCode).toBe(1);
});

test("an observer of an election writes all of its output after a signal", async () => {
  await server.services.kv.put(api.PutRequest.create({ key: utf8Bytes("observed/1"), value: utf8Bytes(VALUE) }), {});
  const child = shell('exec "$@" elect -l observed');
  await once(child.stdout, "readable");
  child.kill("SIGTERM");
  await setTimeout(500);
  expect(abbreviated(await text(child.stdout))).toBe("observed/1\n<1000000>\n");
});

test("a command that reads no input leaves a shared stdin blocking", async () => {
  const child = shell('exec "$@" lock shared');
  await once(child.stdout, "readable");
  const [, flags = ""] = /flags:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/fdinfo/0`, "utf8")) as string[];
  expect(Number.parseInt(flags, 8) & constants.O_NONBLOCK).toBe(0);
});

test("txn stores the bytes of escapes that are not UTF-8", async () => {
  const stdin = '\nput "\\xfe" "é\\xff\\200"\nput "\\xff" "💀"\nget "\\xfe" --from-key\n\n\n';
  const { stdout } = await runCtl(["--endpoints", url, "txn", "--hex"], { stdin });
  expect(stdout.toString().replaceAll("\\x", "")).toContain("\nfe\nc3a9ff80\nff\nf09f9280\n");
});

test.each([
  ["rejects an argument that is not UTF-8", `"$@" put text $'\\xe9'`, true],
  ["rejects a line that is not UTF-8", `printf '\\nput text \\xe9\\n\\n\\n' | "$@" txn`, true],
  ["accepts UTF-8", '"$@" put text é', false],
  ["accepts a binary value on stdin", `printf '\\xe9' | "$@" put text`, false],
])("the tool %s", async (_, script, isRejected) => {
  const [status, output] = await outcomeOf(`${script} 2>&1`);
  expect([status, output.includes("U+FFFD")]).toEqual([isRejected ? 128 : 0, isRejected]);
});

test("get --stream prints a chunk with more keys than a function takes arguments", async () => {
  const kvs = Array<api.KeyValue>(200_000).fill(api.KeyValue.create({ key: utf8Bytes("k") }));
  const chunk = api.RangeStreamResponse.encode({ rangeResponse: api.RangeResponse.create({ kvs }) });
  await using stub = await GrpcStub.start((stream) => answer(stream, 0, "", grpcFrame(chunk)));
  const { status, stdout } = await runCtl(["--endpoints", stub.url, "--command-timeout", "1m", "get", "k", "--stream"]);
  expect([status, stdout.length]).toEqual([0, kvs.length * "k\n\n".length]);
});
