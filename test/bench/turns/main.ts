/**
 * `npm run bench -- blocking`: how long each request, at its limit, holds up the event loop of a
 * member with a million keys, and how long small calls wait meanwhile; with `--against` next to a
 * real etcd.
 */
import { type ChildProcess, fork } from "node:child_process";
import { cpSync, existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { etcdKind, type ServerKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { Report } from "../run/report.ts";
import { Loader, Target } from "../run/targets.ts";
import { type Turns, TurnWatch } from "./probed.ts";
import { Asker, KINDS, type Kind } from "./requests.ts";
import type { SmallCalls, SmallCallsRequest } from "./small-calls-process.ts";

const { values: options } = parseArgs({
  options: {
    server: { type: "string", default: "" },
    against: { type: "string" },
    keys: { type: "string", default: "1000000" },
    "value-bytes": { type: "string", default: "100" },
    members: { type: "string", default: "1" },
    only: { type: "string" },
    port: { type: "string", default: "26200" },
    json: { type: "string" },
    "node-flags": { type: "string", default: "" },
    /** Keeps the filled stores there for the next run with as many keys. */
    keep: { type: "string" },
    /** Tells what took the longest turns. The profile itself takes time, too. */
    profile: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

const SMALL_CALLS = fileURLToPath(new URL("small-calls-process.ts", import.meta.url));
const QUOTA = ["--quota-backend-bytes", "8000000000"];
const watch = new TurnWatch(options.profile);

interface Figures extends SmallCalls, Turns {
  readonly tookMs: number;
  readonly outcome: string;
  readonly leaderKept: boolean;
}

/** A cluster that can be put back to what it was when it had just been filled. */
class Subject {
  readonly target: Target;
  readonly #isOurs: boolean;
  readonly #kept: string;
  readonly #keys: number;
  #calls: ChildProcess | undefined;
  #fresh = false;

  constructor(kind: ServerKind, n: number, members: number, keys: number) {
    this.target = new Target(kind, members, Number(options.port) + 8 * n, QUOTA);
    this.#isOurs = kind.name === "holdfast";
    this.#keys = keys;
    this.#kept = join(options.keep ?? watch.directory, `${kind.name}-${members}x${keys}x${options["value-bytes"]}`);
  }

  async fill(valueBytes: number): Promise<void> {
    if (existsSync(this.#kept)) return;
    await this.target.startAll();
    const loader = new Loader();
    await loader.load(this.target.urls, 0, this.#keys, valueBytes);
    loader.close();
    await this.target.stopAll();
    for (const { name, dataDir } of this.target.list.map(({ spec }) => spec))
      cpSync(dataDir, join(`${this.#kept}.new`, name), { recursive: true });
    renameSync(`${this.#kept}.new`, this.#kept);
  }

  async measure(kind: Kind): Promise<Figures> {
    if (!this.#fresh) await this.#renew();
    const url = await this.#leaderUrl();
    const asker = new Asker(url, this.#keys);
    try {
      await kind.prepare?.(asker);
      const term = await this.#term(url);
      await this.#ask({ kind: "start", url });
      await new Promise((resolve) => setTimeout(resolve, 300));
      await this.#ask({ kind: "report" });
      await this.#seen();
      const start = performance.now();
      const outcome = await kind.ask(asker);
      const tookMs = performance.now() - start;
      const calls = await this.#ask({ kind: "report" });
      const seen = await this.#seen();
      this.#fresh = kind.spoils !== true;
      return { ...calls, ...seen, tookMs, outcome, leaderKept: (await this.#term(url)) === term };
    } finally {
      this.#endCalls();
      await asker.close();
    }
  }

  async remove(): Promise<void> {
    this.#endCalls();
    await this.target[Symbol.asyncDispose]();
  }

  async #renew(): Promise<void> {
    await this.target.stopAll();
    for (const { name, dataDir } of this.target.list.map(({ spec }) => spec)) {
      rmSync(dataDir, { recursive: true, force: true });
      cpSync(join(this.#kept, name), dataDir, { recursive: true });
    }
    await this.target.startAll();
    this.#fresh = true;
  }

  #ask(request: SmallCallsRequest): Promise<SmallCalls> {
    this.#calls ??= fork(SMALL_CALLS);
    const child = this.#calls;
    return new Promise((resolve) => {
      child.once("message", (calls: SmallCalls) => resolve(calls));
      child.send(request);
    });
  }

  #endCalls(): void {
    this.#calls?.kill();
    this.#calls = undefined;
  }

  /** The worst of all members since the last time. */
  async #seen(): Promise<Turns> {
    if (!this.#isOurs) return { longestMs: 0, busiestMs: 0, long: 0 };
    const all = await Promise.all(this.target.list.map(({ process: { pid = 0 } = {} }) => watch.take(pid)));
    const worst = all.reduce((a, b) => (b.longestMs > a.longestMs ? b : a));
    return { ...worst, busiestMs: Math.max(...all.map((one) => one.busiestMs)), long: all.reduce((sum, one) => sum + one.long, 0) };
  }

  async #status(url: string): Promise<{ leader: string; header: { member_id: string }; raftTerm: string }> {
    const response = await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
    return (await response.json()) as { leader: string; header: { member_id: string }; raftTerm: string };
  }

  async #term(url: string): Promise<string> {
    return (await this.#status(url)).raftTerm;
  }

  #leaderUrl(): Promise<string> {
    return eventually("there is a leader", async () => {
      for (const url of this.target.urls) {
        const { leader, header } = await this.#status(url);
        if (leader === header.member_id) return url;
      }
      return undefined;
    });
  }
}

const wanted = options.only?.split(",");
const kinds = KINDS.filter(({ name }) => wanted?.some((one) => name.startsWith(one)) ?? true);
const keys = Number(options.keys);
const members = Number(options.members);
const flags = options["node-flags"].split(" ").filter(Boolean);
const servers = [watch.kind(options.server, flags), ...(options.against === undefined ? [] : [etcdKind(options.against)])];
const subjects = servers.map((kind, n) => new Subject(kind, n, members, keys));
const report = new Report();
try {
  for (const subject of subjects) await subject.fill(Number(options["value-bytes"]));
  const table = report.table(`${keys} keys, ${members} member${members === 1 ? "" : "s"}`, [
    "",
    "turn ms",
    "CPU ms",
    ">50 ms",
    "took ms",
    "put ms",
    "get ms",
    "leader",
    ...(subjects.length > 1 ? ["took ms", "put ms", "get ms", "leader"] : []),
    "answer",
  ]);
  const leader = (one: Figures): string => (one.leaderKept ? "kept" : "LOST");
  for (const kind of kinds) {
    const [ours, theirs] = [await subjects[0]?.measure(kind), await subjects[1]?.measure(kind)];
    if (ours === undefined) continue;
    table.row([
      kind.name,
      ours.longestMs,
      ours.busiestMs,
      ours.long,
      Math.round(ours.tookMs),
      Math.round(ours.putMs),
      Math.round(ours.getMs),
      leader(ours),
      ...(theirs === undefined ? [] : [Math.round(theirs.tookMs), Math.round(theirs.putMs), Math.round(theirs.getMs), leader(theirs)]),
      theirs === undefined || theirs.outcome === ours.outcome ? ours.outcome : `${ours.outcome} | ${theirs.outcome}`,
    ]);
    if (ours.what !== undefined) console.log(ours.what.join("\n"));
  }
  report.write(options.json);
} finally {
  for (const subject of subjects) await subject.remove();
  watch[Symbol.dispose]();
}
