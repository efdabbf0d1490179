/**
 * `npm run bench -- <name> [options]` runs a benchmark. Without a name it lists them. Those that
 * start a server also measure etcd if given `--against /path/to/etcd`. `--runs N` repeats one.
 */
import { join } from "node:path";
import { chooseProgram, runBuilt, typescript } from "./lib/programs.mjs";
import { ROOT, SERVER } from "./lib/setup.mjs";

const server = ["--server", SERVER];
const library = ["--module", join(ROOT, "dist/index.js")];

const { args, options } = chooseProgram("bench", {
  steady: {
    about: "latency, CPU time and memory of three members with TLS under an ordinary load",
    args: typescript("test/bench/steady/main.ts", ...server),
  },
  load: {
    about: "throughput, latency and memory under load; --help lists the workloads",
    args: typescript("test/bench/run/main.ts", ...server),
  },
  large: {
    about: "large stores and large values",
    args: typescript("test/bench/large/main.ts", ...server),
  },
  documents: {
    about: "lists, gets, updates, watches and backups on a store of Kubernetes size",
    args: typescript("test/bench/documents/main.ts", ...server),
  },
  overload: {
    about: "a quiet client beside one that overloads the leader",
    args: typescript("test/bench/overload/main.ts", ...server),
  },
  tenants: {
    about: "a quiet tenant beside one that reads, writes and deletes as fast as it can",
    args: typescript("test/bench/tenants/main.ts", ...server),
  },
  tail: {
    about: "the slowest puts of a light load during compactions, backups and restarts",
    args: typescript("test/bench/tail/main.ts", ...server),
  },
  resume: {
    about: "5,000 watchers that resume from scattered revisions after a restart",
    args: typescript("test/bench/resume/main.ts", ...server),
  },
  everyday: {
    about: "mean and peak memory of a small cluster under a light load",
    args: typescript("test/bench/everyday/main.ts", ...server),
  },
  start: {
    about: "startup time of one member, of three, and of an embedded member",
    args: typescript("test/bench/start/main.ts", ...server, ...library),
  },
  embedded: {
    about: "a member inside the calling program; --deno-kv DIR [--collections] compares it with Deno KV",
    args: typescript("test/bench/embedded/main.ts", "--module", join(ROOT, "dist")),
  },
  calls: {
    about: "each call of the client and the recipes at 5,000 and 50,000 keys; --only PATTERN selects calls",
    args: typescript("test/bench/calls/main.ts", "--module", join(ROOT, "dist")),
  },
  backup: {
    about: "the continuous backup: its cost, the writes that a disaster loses, and the restore time",
    args: typescript("test/bench/backup/main.ts", ...server),
  },
  queue: {
    about: "a work queue on three embedded members; --bullmq DIR also measures BullMQ on Redis",
    args: typescript("test/bench/recipes/queue.bench.ts", "--module", join(ROOT, "dist")),
  },
  schedule: {
    about: "the time until a schedule's next run after kill -9 of a replica",
    args: typescript("test/bench/recipes/schedule.bench.ts", "--module", join(ROOT, "dist")),
  },
  blocking: {
    about: "how long large requests block the event loop and delay small ones",
    args: typescript("test/bench/turns/main.ts", ...server),
  },
  http2: {
    about: "the gRPC transport, compared with node:http2 (ADR 5)",
    args: typescript("test/bench/grpc.bench.ts"),
  },
});
await runBuilt(typescript("test/bench/series/main.ts", ...args, ...options));
