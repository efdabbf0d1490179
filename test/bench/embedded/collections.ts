/**
 * A collection with one unique and one secondary index, and the same indexes kept by hand on Deno KV.
 * That side uses no library. It copies the record into each index, so a lookup or a page is one read,
 * and a write is one atomic commit with checks. Both sides fsync before a commit returns.
 */
import assert from "node:assert/strict";
import { inFlight } from "../in-flight.ts";
import { type Comparison, compareStores, type DenoAtomic, type DenoKey, loadBuild, openKv, type Workload } from "./deno-kv-harness.ts";

const SIZES = [5_000, 50_000];
/** Large enough that every page stays full while updates move users between teams. */
const TEAM_SIZE = 100;
/** `@deno/kv` accepts ten checks in a commit, and an insert takes two. */
const BATCH = 5;
const PAGE = 20;
const WRITERS = 64;
const DUPLICATE = "DuplicateError";

interface User {
  readonly id: number;
  readonly email: string;
  readonly team: number;
  readonly version: number;
  readonly text: string;
}

interface Users {
  /** Rejects a duplicate email, as `update` does. */
  insert(users: readonly User[]): Promise<unknown>;
  update(id: number, change: (user: User) => User): Promise<User | undefined>;
  remove(users: readonly User[]): Promise<unknown>;
  byEmail(email: string): Promise<User | undefined>;
  pageOfTeam(team: number): Promise<readonly User[]>;
  close(): Promise<void> | void;
}

async function openCollection(dist: string, dataDir: string): Promise<Users> {
  const { startEtcd, json, stm, Collection } = await loadBuild(dist);
  const server = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [] });
  await server.ready;
  const users = new Collection(server.client, "users", {
    codec: json<User>(),
    id: (user) => user.id,
    indexes: { email: { unique: true, key: "email" }, team: { key: "team" } },
  });
  await users.indexed();
  return {
    insert: (batch) =>
      batch.length === 1
        ? users.put(batch[0] as User)
        : stm(server.client, (tx) => Promise.all(batch.map((user) => users.in(tx).put(user)))),
    update: (id, change) => users.update(id, change),
    remove: (batch) => stm(server.client, (tx) => Promise.all(batch.map(({ id }) => users.in(tx).delete(id)))),
    byEmail: (email) => users.getBy("email", email),
    pageOfTeam: async (team) => (await users.page({ index: "team", parts: [team], limit: PAGE })).records,
    close: () => server.close(),
  };
}

async function openIndexesByHand(project: string, file: string): Promise<Users> {
  const kv = await openKv<User>(project, file);
  const keysOf = ({ id, email, team }: User): DenoKey[] => [
    ["users", id],
    ["emails", email],
    ["teams", team, id],
  ];
  const absent = (...key: DenoKey) => ({ key, versionstamp: null });
  const duplicate = (): Error => Object.assign(new Error("the ID or the email is taken"), { name: DUPLICATE });
  const set = (atomic: DenoAtomic<User>, user: User): DenoAtomic<User> => keysOf(user).reduce((next, key) => next.set(key, user), atomic);
  return {
    async insert(batch) {
      const atomic = kv.atomic();
      for (const user of batch) set(atomic.check(absent("users", user.id)).check(absent("emails", user.email)), user);
      if (!(await atomic.commit()).ok) throw duplicate();
    },
    async update(id, change) {
      for (let entry = await kv.get(["users", id]); entry.value !== null;) {
        const [old, user, atomic] = [entry.value, change(entry.value), kv.atomic().check(entry)];
        if (user.email !== old.email) atomic.check(absent("emails", user.email)).delete(["emails", old.email]);
        if (user.team !== old.team) atomic.delete(["teams", old.team, id]);
        if ((await set(atomic, user).commit()).ok) return user;
        const { versionstamp } = entry;
        entry = await kv.get(["users", id]);
        if (entry.versionstamp === versionstamp) throw duplicate();
      }
      return undefined;
    },
    remove: (batch) =>
      batch
        .flatMap(keysOf)
        .reduce((atomic, key) => atomic.delete(key), kv.atomic())
        .commit(),
    byEmail: async (email) => (await kv.get(["emails", email])).value ?? undefined,
    async pageOfTeam(team) {
      const page: User[] = [];
      for await (const { value } of kv.list({ prefix: ["teams", team] }, { limit: PAGE })) page.push(value);
      return page;
    },
    close: () => kv.close(),
  };
}

const emailOf = (id: number, version: number): string => `user${id}.${version}@example.com`;
const randomBelow = (limit: number): number => Math.floor(Math.random() * limit);

function inBatches(users: readonly User[], write: (batch: readonly User[]) => Promise<unknown>): Promise<unknown> {
  return inFlight(Math.ceil(users.length / BATCH), 8, async (n) => void (await write(users.slice(n * BATCH, (n + 1) * BATCH))));
}

/** The same calls for both sides. Each read checks its result, so that a miss cannot count as fast. */
class Application {
  readonly #users: Users;
  readonly #size: number;
  readonly #teams: number;
  /** By ID. A user's email follows from it. */
  readonly #versions: number[];
  readonly #inserted: User[] = [];
  #nextId: number;

  constructor(users: Users, size: number) {
    this.#users = users;
    this.#size = size;
    this.#teams = size / TEAM_SIZE;
    this.#versions = Array(size).fill(1);
    this.#nextId = size;
  }

  async fillAndCheck(): Promise<void> {
    const users = this.#users;
    const all = Array.from({ length: this.#size }, (_, id) => this.#user(id));
    await inBatches(all, users.insert);
    assert.deepEqual(await users.pageOfTeam(1), all.filter(({ team }) => team === 1).slice(0, PAGE));
    const email = emailOf(1, 1);
    await assert.rejects(users.insert([{ ...this.#user(this.#size), email }]), { name: DUPLICATE });
    await assert.rejects(
      users.update(0, (user) => ({ ...user, email })),
      { name: DUPLICATE },
    );
    await Promise.all([this.update(0), this.update(0)]);
    assert.equal((await users.byEmail(emailOf(0, 3)))?.team, 2, "one of two concurrent updates was lost");
    assert.equal(await users.byEmail(emailOf(0, 1)), undefined, "the unique index has a stale entry");
    assert.notEqual((await users.pageOfTeam(0))[0]?.id, 0, "the secondary index has a stale entry");
  }

  async lookUp(): Promise<void> {
    const id = randomBelow(this.#size);
    assert.equal((await this.#users.byEmail(emailOf(id, this.#versions[id] as number)))?.id, id);
  }

  async page(): Promise<void> {
    assert.equal((await this.#users.pageOfTeam(randomBelow(this.#teams))).length, PAGE);
  }

  insert(): Promise<unknown> {
    const user = this.#user(this.#nextId++);
    this.#inserted.push(user);
    return this.#users.insert([user]);
  }

  /** Changes the keys of both indexes. */
  async update(id = randomBelow(this.#size)): Promise<void> {
    const user = await this.#users.update(id, ({ version }) => this.#user(id, version + 1));
    this.#versions[id] = Math.max(this.#versions[id] as number, (user as User).version);
  }

  /** Returns the store to its stated size. */
  async removeInserted(): Promise<void> {
    await inBatches(this.#inserted.splice(0), this.#users.remove);
  }

  close(): Promise<void> | void {
    return this.#users.close();
  }

  #user(id: number, version = 1): User {
    return { id, email: emailOf(id, version), team: (id + version - 1) % this.#teams, version, text: "v".repeat(200) };
  }
}

const WORKLOADS: readonly Workload<Application>[] = [
  ["lookup by the unique index", 1, (application) => application.lookUp()],
  [`page of ${PAGE} by the secondary index`, 1, (application) => application.page()],
  ["insert", 1, (application) => application.insert()],
  [`insert x${WRITERS}`, WRITERS, (application) => application.insert()],
  ["update", 1, (application) => application.update()],
  [`update x${WRITERS}`, WRITERS, (application) => application.update()],
];

export async function compareCollections(comparison: Comparison): Promise<void> {
  for (const size of SIZES)
    await compareStores<Application>(comparison, {
      table: `Calls per second at ${size.toLocaleString("en-US")} records`,
      rival: "Deno KV with indexes kept by hand",
      workloads: WORKLOADS,
      openHoldfast: async (dist, dataDir) => new Application(await openCollection(dist, dataDir), size),
      openDenoKv: async (project, file) => new Application(await openIndexesByHand(project, file), size),
      fillAndCheck: (application) => application.fillAndCheck(),
      cleanUp: (application) => application.removeInserted(),
    });
}
