/** A cluster that uses the features together is upgraded from the previous release and rolled back. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import * as concurrency from "../../src/client/concurrency/index.ts";
import { createClient, type EtcdClient } from "../../src/client/index.ts";
import { prepareBuild, ROOT, SERVER } from "../support/built.ts";
import { ROOT_USER } from "../support/etcd-contents.ts";
import { freePorts } from "../support/free-ports.ts";
import { hashesOf } from "../support/hashes.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Program } from "../support/program.ts";
import { enableUsers, logIn, replace, withLogins } from "../support/replacing.ts";
import { holdfastKind } from "../support/server-process.ts";
import { SteadyLoad } from "../support/steady-load.ts";
import { eventually, sleep } from "../support/waiting.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedEntry, releasedServer } from "./checkout.ts";
import { DOCUMENTS } from "./documents.ts";
import { restoreFlags } from "./member-config.ts";
import { Members } from "./members.ts";
import { type Person, peopleOf } from "./people.ts";

const DEADLINE_MS = 60_000;
const TEAMS = ["new", "even", "odd"];
const LIMITED = ["few/1", "few/2"];

type People = ReturnType<typeof peopleOf>;

/** Rounds of writes and jobs by a client of each version. The outcome of a call that fails is unknown. */
class ApplicationLoad implements AsyncDisposable {
  readonly #versions: Readonly<Record<"old" | "new", People>>;
  readonly #queues: readonly concurrency.WorkQueue[];
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  /** Each `score` counts the acknowledged updates. */
  readonly #acknowledged: Person[] = [];
  readonly #jobs = { added: new Set<string>(), ran: new Set<string>(), workers: new Set<number>() };
  readonly #workers = new AsyncDisposableStack();

  constructor(client: EtcdClient, released: typeof concurrency, old: EtcdClient) {
    this.#versions = { old: peopleOf(released, old), new: peopleOf(concurrency, client) };
    const options = { onError: () => undefined };
    this.#queues = [new released.WorkQueue(old, "jobs", options), new concurrency.WorkQueue(client, "jobs", options)];
    for (const [at, queue] of this.#queues.entries()) {
      const worker = queue.work(({ value }) => {
        this.#jobs.ran.add(value);
        this.#jobs.workers.add(at);
      });
      this.#workers.use(worker);
    }
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    for (let number = 0; !this.#stop.signal.aborted; number += 1) {
      const versions = Object.entries(this.#versions);
      if (number % 2 === 1) versions.reverse();
      // Both want the same address. In every third round the first has it before the second tries.
      await Promise.allSettled(
        versions.map(async ([tenant, people], at) => {
          if (at === 1 && number % 3 === 0) await sleep(50);
          await this.#create(people, { tenant, number, email: `${number}@example.test`, team: "new", score: 0 });
        }),
      );
      const queue = this.#queues[number % 2] as concurrency.WorkQueue;
      if (await queue.add(String(number), { key: `key ${number % 3}` }).catch(() => undefined)) this.#jobs.added.add(String(number));
    }
  }

  /** Both versions then move the record in its plain index. */
  async #create(people: People, person: Person): Promise<void> {
    await people.put(person);
    const change = (stored: Person): Person => ({ ...stored, team: person.number % 2 === 0 ? "even" : "odd", score: stored.score + 1 });
    const updates = await Promise.allSettled(
      Object.values(this.#versions).map((one) => one.update([person.tenant, person.number], change)),
    );
    this.#acknowledged.push({ ...person, score: updates.filter(({ status }) => status === "fulfilled").length });
  }

  /** Resolves when each version has created another record. */
  async more(): Promise<void> {
    const from = this.#acknowledged.length;
    const tenants = (): number => new Set(this.#acknowledged.slice(from).map(({ tenant }) => tenant)).size;
    await eventually("both versions create a record", () => tenants() === 2, DEADLINE_MS);
  }

  /** Ends the load. */
  async check(): Promise<void> {
    this.#stop.abort();
    await this.#running;
    const { added, ran, workers } = this.#jobs;
    await eventually("all jobs have run", () => added.isSubsetOf(ran), DEADLINE_MS);
    expect(added.size).toBeGreaterThan(10);
    expect(workers.size).toBe(this.#queues.length);
    await this.#workers.disposeAsync();
    for (const people of Object.values(this.#versions)) await this.checkRecords(people);
  }

  async checkRecords(people: People): Promise<void> {
    await people.indexed();
    const { records, next } = await people.page({ limit: 10_000 });
    const byEmail = new Map(records.map((person) => [person.email as string, person]));
    expect([byEmail.size, next]).toEqual([records.length, undefined]);
    for (const { tenant, number, email, score } of this.#acknowledged) {
      const stored = await people.getBy("email", email as string);
      expect(stored).toMatchObject({ tenant, number });
      expect(stored?.score).toBeGreaterThanOrEqual(score);
    }
    for (const team of TEAMS) {
      const wanted = records.filter((person) => person.team === team).toSorted((a, b) => a.score - b.score);
      expect((await people.page({ index: "team", parts: [team], limit: 10_000 })).records).toEqual(wanted);
    }
    await expect(people.put({ ...(records[0] as Person), tenant: "late" })).rejects.toMatchObject({ index: "email" });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#workers.disposeAsync();
    await this.#running;
  }
}

async function expectLimitEnforced(endpoints: readonly string[]): Promise<void> {
  // The member that receives a write checks it.
  for (const endpoint of endpoints) {
    await using client = createClient({ endpoints: [endpoint], credentials: ROOT_USER });
    await expect(client.put("few/3", "")).rejects.toMatchObject({ reason: "prefix-limit" });
    expect((await client.keys("few/", { prefix: true })).keys.map(({ key }) => key)).toEqual(LIMITED);
  }
}

test("a cluster with users, a backup, a limit, a collection and jobs upgrades and rolls back", { timeout: 600_000 }, async (context) => {
  const checkout = RELEASED_CHECKOUT ?? context.skip(RELEASED_MISSING);
  prepareBuild();
  const [released, current] = [releasedServer(checkout), holdfastKind(SERVER)];
  const members = new Members();
  context.onTestFinished(() => members.close());
  const backup = join(members.directory, "backup");
  const backupUrl = pathToFileURL(backup).href;
  const flags = ["--bcrypt-cost", "4", "--backup-url", backupUrl];
  await using cluster = new ProcessCluster({ kind: released, size: 3, portBase: await freePorts(6), flags });
  await cluster.startAll();
  await enableUsers(cluster);

  const options = { endpoints: cluster.urls, credentials: ROOT_USER };
  await using client = createClient(options);
  await using old = (await releasedEntry<{ createClient: typeof createClient }>(checkout, "client/index.js")).createClient(options);
  await Promise.all(DOCUMENTS.map(([key, value]) => old.put(key, value)));
  await old.maintenance.setLimit("few/", { keys: LIMITED.length });
  for (const key of LIMITED) await old.put(key, "");
  const oldRecipes = await releasedEntry<typeof concurrency>(checkout, "client/concurrency/index.js");
  await peopleOf(oldRecipes, old).put({ tenant: "before", number: 0, email: "before@example.test", team: "new", score: 0 });
  await using load = await SteadyLoad.start(cluster.urls, ROOT_USER);
  await using application = new ApplicationLoad(client, oldRecipes, old);

  for (const kind of [current, released]) {
    for (const member of cluster.list) {
      await withLogins(cluster, replace(cluster, member, kind));
      await logIn(cluster);
      // So each version leads, and uploads the backup, in each mix.
      await cluster.leadBy(member);
      await Promise.all([load.more(20), application.more()]);
      await expectLimitEnforced(cluster.urls);
      expect(new Set(await hashesOf(cluster)).size).toBe(1);
    }
    await eventually("this build has claimed the backup", () => existsSync(join(backup, "cluster-record")), DEADLINE_MS);
    await load.compact();
  }

  await application.check();
  await load.check();
  expect((await client.range("document/", { prefix: true })).kvs.map(({ key, value }) => [key, value])).toEqual(DOCUMENTS);
  const { revision } = await client.put("last", "write");
  const contents = async (from: EtcdClient) => (await from.range("", { prefix: true, revision })).kvs;
  const expected = await contents(client);
  await cluster.stopAll();

  for (const [name, build] of Object.entries({ released: checkout, current: ROOT })) {
    const dataDir = join(members.directory, name);
    const words = ["backup", "restore", backupUrl, "--bump-revision", "0", ...restoreFlags(name, dataDir)];
    await new Program([process.execPath, join(build, "dist/cli/etcdutl.js"), ...words]).succeeds();
    const { clientUrls } = await members.start(name, dataDir);
    await using restored = createClient({ endpoints: clientUrls, credentials: ROOT_USER });
    expect(await contents(restored)).toEqual(expected);
    await expectLimitEnforced(clientUrls);
    await application.checkRecords(peopleOf(concurrency, restored));
  }
});
