/** The scenarios with generated keys and incompressible values. */
import { spawn } from "node:child_process";
import { Connection } from "../grpc-client.ts";
import { inFlight } from "../in-flight.ts";
import { ALL_KEYS, compact, expectCount, fillKeys, keyOf, PAGE, put, range, scattered, throughput } from "./requests.ts";
import { GB, type Scenario } from "./scenario.ts";
import { secondsOf } from "./server.ts";
import { atLeast, atMost, show } from "./table.ts";

const FILL_VALUE_BYTES = 100;
const SMALL_VALUE_BYTES = 256;
const MEDIUM_VALUE_BYTES = 6000;
const LARGE_VALUE_BYTES = 65_536;
const WRITERS = 16;
const BUSY_PROCESSES = 8;

export const manyKeys: Scenario = {
  rows: {
    fill: "writes --keys keys with 100-byte values, in scattered order, 128 per transaction",
    compaction: "CPU time of a compaction of those keys that has nothing to remove",
    "backup-keys": "a snapshot of that store, and its HashKV",
    "restart-keys": "restart of that store after updates of 1 % of the keys and kill -9",
  },
  diskBytes: ({ keys }) => keys * 600,
  async measure({ server, keys, wants, record }) {
    const name = `${show(keys)} keys`;
    let revision = 0;
    const fillSeconds = await secondsOf(async () => {
      revision = await fillKeys(server.connection, keys, FILL_VALUE_BYTES);
    });
    record(`${name}: fill, keys/s`, keys / fillSeconds, atLeast(1.5, "etcd"));
    await server.idle();
    record(`${name}: CPU time of the fill, s`, server.processorMs() / 1000);
    record(`${name}: peak anonymous memory, GB`, server.takePeakMemory().anonymous / GB);
    if (wants("compaction")) {
      const before = server.processorMs();
      await compact(server.connection, revision);
      await server.idle();
      record(`${name}: CPU time of an empty compaction, s`, (server.processorMs() - before) / 1000, atMost(0.01, "etcd"));
    }
    if (wants("backup-keys")) {
      record(`${name}: backup, s`, await server.backupSeconds(keys * FILL_VALUE_BYTES), atMost(1.5, "etcd"));
      record(`${name}: HashKV, CPU s`, await server.hashCpuSeconds());
    }
    if (wants("restart-keys")) {
      // A crash hits a working server, not one that has had time to write a checkpoint.
      await fillKeys(server.connection, keys, FILL_VALUE_BYTES, Math.ceil(keys / 100));
      record(`${name}: restart after kill -9, s`, await server.crashAndRestart(keyOf(keys - 1)), atMost(0.25, "etcd"));
    }
    await expectCount(server.connection, ALL_KEYS, keys);
  },
};

export const mediumValues: Scenario = {
  rows: {
    written: "bytes written per byte stored: 16 clients put 6 KB values, --gigabytes / 20 in all",
    hash: "CPU time of HashKV of that store",
  },
  diskBytes: ({ gigabytes }) => (gigabytes / 20) * 4 * GB,
  async measure({ server, gigabytes, wants, record }) {
    const count = Math.ceil(((gigabytes / 20) * GB) / MEDIUM_VALUE_BYTES);
    const name = `${show(count)} values of 6 KB`;
    const stored = count * (keyOf(0).length + MEDIUM_VALUE_BYTES);
    const before = server.writtenBytes();
    await inFlight(count, WRITERS, async (n) => void (await put(server.connection, scattered(n, count), MEDIUM_VALUE_BYTES)));
    await server.idle();
    record(`${name}: bytes written per byte stored`, (server.writtenBytes() - before) / stored, atMost(2.2));
    record(`${name}: peak anonymous memory, GB`, server.takePeakMemory().anonymous / GB);
    if (wants("hash")) record(`${name}: HashKV, CPU s per GiB`, (await server.hashCpuSeconds()) / (stored / 2 ** 30), atMost(4));
  },
};

export const largeValues: Scenario = {
  rows: { "large-puts": "16 clients put 64 KB values" },
  diskBytes: ({ seconds }) => seconds * GB,
  async measure({ server, seconds, record }) {
    const perSecond = await throughput(WRITERS, seconds, (n) => put(server.connection, n, LARGE_VALUE_BYTES));
    record("64 KB values, 16 clients: puts/s", perSecond, atLeast(1.5, "etcd"));
  },
};

export const busyMachine: Scenario = {
  rows: { busy: "puts to the leader of three members, beside eight busy processes" },
  members: 3,
  diskBytes: () => GB,
  async measure({ server, seconds, record }) {
    using connection = new Connection((await server.leader()).spec.clientUrl);
    const putSmall = (n: number): Promise<number> => put(connection, n % 10_000, SMALL_VALUE_BYTES);
    // Lets the JIT compiler finish first, as it has in a server that has run for a while.
    await throughput(10, seconds / 3, putSmall);
    // The loops end by themselves if this process dies.
    const loops = Array.from({ length: BUSY_PROCESSES }, () => spawn("sh", ["-c", "while kill -0 $PPID; do :; done"], { stdio: "ignore" }));
    try {
      record("busy machine, 1 client: puts/s", await throughput(1, seconds / 2, putSmall), atLeast(1, "etcd"));
      record("busy machine, 10 clients: puts/s", await throughput(10, seconds / 2, putSmall), atLeast(1, "etcd"));
    } finally {
      for (const loop of loops) loop.kill("SIGKILL");
    }
  },
};

export const smallValues: Scenario = {
  rows: { small: "puts, gets and a list after a restart, on --keys / 50 values of 256 bytes" },
  diskBytes: ({ keys }) => GB + keys * 20,
  async measure({ server, keys: allKeys, seconds, record }) {
    const keys = Math.ceil(allKeys / 50);
    const goal = atLeast(0.9, "baseline");
    await fillKeys(server.connection, keys, SMALL_VALUE_BYTES);
    await server.idle();
    await server.crashAndRestart(keyOf(0));
    await server.idle();
    const { connection } = server;
    let listed = 0;
    const listSeconds = await secondsOf(async () => {
      for (let key: Buffer | undefined = ALL_KEYS.key; key !== undefined;) {
        const page = await range(connection, { ...ALL_KEYS, key, limit: PAGE });
        listed += page.length;
        key = page.next;
      }
    });
    if (listed !== keys) throw new Error(`the list has ${listed} keys, but ${keys} were written`);
    record("small values: cold list in pages of 500, keys/s", keys / listSeconds, goal);
    const get = (n: number): Promise<unknown> => range(connection, { key: keyOf(scattered(n % keys, keys)) });
    const putSmall = (n: number): Promise<unknown> => put(connection, scattered(n % keys, keys), SMALL_VALUE_BYTES);
    record("small values, 100 clients: gets/s", await throughput(100, seconds / 3, get), goal);
    record("small values, 100 clients: puts/s", await throughput(100, seconds / 3, putSmall), goal);
    record("small values, 1 client: puts/s", await throughput(1, seconds / 3, putSmall), goal);
  },
};
