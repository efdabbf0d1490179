/**
 * Programs of several versions share collections, crash, and are replaced by newer or older ones.
 * Their schemas reject some of each other's records. Scripts without the indexes, the console and
 * replicas of 0.10.0 write beside them. `collections-model.ts` checks the history.
 *
 * A client's name begins with its user, who is "root" or may only use the collection of that name.
 */
import { z } from "zod";
import { Collection, type IndexDefinitions, type RecordSelection, stm, type Transaction } from "../../../src/client/concurrency/index.ts";
import { compare, type EtcdClient, EtcdError, keyPath, op } from "../../../src/client/index.ts";
import { type KeyWrite, planOf, Rejection } from "../../../src/layouts/collection-plan.ts";
import { OldReplica } from "../../support/old-replica.ts";
import { check, isExpected, MEMBERS, type RecipeRun, settle, untilOver, untilRecovered } from "./checks.ts";
import { type Counted, checkHistory, entriesIn, type Item, type Seen, select } from "./collections-model.ts";
import { runRecipe, type Setup } from "./recipe-run.ts";

const IDS = 40;
/** With these records, "mixed" has more than a read accepts as pending. */
const FILLERS = 130;
const name = { unique: true, key: "name" } as const;
const changedName = { ...name, where: { team: [0, 1, 2, 9] } } as const;
const team = { key: ["team", "rank"] } as const;
const changedTeam = { ...team, where: { status: ["paid", "held"] } } as const;
const aliases = { unique: true, keys: "aliases" } as const;
const label = { keys: "labels" } as const;
/**
 * Every version of "strict" has a unique index, so it never has a duplicate. "plain" also gets
 * plain puts.
 */
const VERSIONS: Readonly<Record<string, readonly IndexDefinitions<Item>[]>> = {
  mixed: [{}, { name, team }, { name, team: changedTeam, label }, { name: changedName }, { name: aliases, label }, { team: changedTeam }],
  strict: [{ name }, { name, team, label }, { name: changedName }, { name: aliases }],
  plain: [{ team }],
};
export const COLLECTIONS = Object.keys(VERSIONS);
const ISOLATIONS = ["serializable-snapshot", "serializable", "repeatable-reads"] as const;
/** No fault explains these. */
const FINDINGS = ["permission-denied", "index-mismatch", "undecodable", "invalid-use"];

/** Opens a collection as 0.10.0 does, with or without a unique index of the names. */
export type OpenOld = (collection: string, isUnique: boolean) => Pick<OldReplica<Item>, "put" | "update">;

const pick = <T>({ random }: RecipeRun, options: readonly T[]): T => options[random.below(options.length)] as T;
const latestRevision = ({ history }: RecipeRun): number => history?.at(-1)?.[0]?.revision ?? 0;

function open(
  run: RecipeRun,
  client: EtcdClient,
  collection: string,
  indexes: IndexDefinitions<Item>,
  rejected?: Item["status"],
): Collection<Item> {
  const older = z.object({
    status: z.enum((["paid", "held", "void"] as const).filter((status) => status !== rejected)),
    aliases: z.array(z.string()),
    labels: z.array(z.number()),
    isOld: z.boolean(),
    id: z.number(),
    name: z.string().toLowerCase().nullable(),
    team: z.coerce.number(),
    rank: z.number().default(0),
    token: z.string().default(() => `t${run.random.below(2 ** 30)}`),
    isChecked: z.boolean(),
    since: z.number(),
  });
  const schema = rejected === "held" ? older : older.extend({ note: z.string().optional() });
  return new Collection<Item>(client, collection, { schema, id: ({ id }) => id, indexes });
}

const named = (name: string | null) => ({ name, aliases: name === null ? [] : [name, `${name}x`] });
const anyRejected = (run: RecipeRun): Item["status"] => pick(run, ["held", "void"]);
const withHigherRank = (item: Item): Item => ({ ...item, rank: (item.rank + 1) % 20, isOld: false });

/** The fields that an update changes. */
function anyFields(run: RecipeRun, isChecked: boolean, rejected?: Item["status"]): Omit<Item, "id" | "token"> {
  const { random } = run;
  // Concurrent calls compete for this name while it is still free.
  const fresh = 2000 + Math.floor(run.clock.monotonicMs() / 50);
  const some = pick(run, [null, random.below(2 * IDS), 1000 + random.below(FILLERS), fresh, fresh, fresh]);
  const status = pick(
    run,
    (["paid", "paid", "paid", "paid", "held", "void"] as const).filter((one) => one !== rejected),
  );
  const labels = pick(run, [[], [random.below(3), random.below(5), random.below(7)]]);
  const placed = { ...named(some === null ? null : `n${some}`), team: random.below(3), rank: random.below(20), labels };
  return { ...placed, status, isOld: false, isChecked, since: latestRevision(run) };
}

/** The schema generates the token, converts the name and the team, and strips the role. */
function anyInput(run: RecipeRun, isChecked: boolean, rejected?: Item["status"]): Item {
  const fields = anyFields(run, isChecked, rejected);
  const converted = { name: fields.name?.toUpperCase() ?? null, team: String(fields.team) };
  return { ...fields, ...converted, id: run.random.below(IDS), note: "kept", role: "admin" } as unknown as Item;
}

async function unlessFinding(call: Promise<unknown>): Promise<void> {
  try {
    await call;
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    check(!FINDINGS.includes(error.reason), `a call has failed with ${error}`);
    if (error.reason !== "duplicate" && error.reason !== "record-exists") throw error;
  }
}

/** Returns the ID of the record that the error reports. Any other error is thrown again. */
function undecodableIn(error: unknown): number {
  const path = EtcdError.is(error) && error.reason === "undecodable" ? /records\/(#\w+)/.exec(error.message)?.[1] : undefined;
  if (path === undefined) throw error;
  return keyPath.parse(path)[0] as number;
}

function anySelection(run: RecipeRun, indexes: IndexDefinitions<Item>) {
  const { random } = run;
  const index = pick(run, [undefined, ...Object.keys(indexes)]);
  const bound = index === "name" ? `n${random.below(20)}` : random.below(20) - 8;
  const hasParts = index === "team" || (index === "label" && random.below(2) === 0);
  const ranged = { ...(index && { index }), ...(hasParts && { parts: [random.below(3)] }) };
  const bounded = index === "label" && hasParts ? ranged : { ...ranged, from: bound };
  return { index, ranged, selection: pick<RecordSelection>(run, [ranged, bounded, bounded, { parts: [random.below(IDS)] }]) };
}

/** Keeps a page up to date, and resumes its watch on other members. */
async function liveList(run: RecipeRun, collection: string, seen: Seen[]): Promise<void> {
  const clients = MEMBERS.map((member) => run.client(`${collection} on ${member}`));
  const byId = (items: Iterable<Item>): Item[] => [...items].sort((a, b) => a.id - b.id);
  await untilOver(run, async () => {
    const indexes = pick(run, VERSIONS[collection] ?? []);
    const { selection } = anySelection(run, indexes);
    const rejected = anyRejected(run);
    const anyReplica = () => open(run, pick(run, clients), collection, indexes, rejected);
    const page = await anyReplica().page({ ...selection, limit: 1000 } as never);
    const list = new Map<unknown, Item>(page.records.map((item) => [item.id, item]));
    const failing = new Set<unknown>(page.undecodable.map(({ id }) => id));
    for (let [resumes, last] = [0, page.revision]; resumes < 3; resumes += 1) {
      const watcher = anyReplica().watch({ ...selection, fromRevision: last + 1 } as never);
      void run.sleep(run.random.below(600)).then(() => watcher.close());
      for await (const { changes, undecodable, revision } of watcher) {
        for (const { type, id, record } of changes) {
          check(list.has(id) === (type !== "enter"), `a live list has received ${type} for the record ${id}`);
          check(
            select([record], indexes, selection).length === 1,
            `a live list has received ${JSON.stringify(record)} of another selection`,
          );
          failing.delete(id);
          if (type === "leave") list.delete(id);
          else list.set(id, record);
        }
        for (const { type, id } of undecodable) {
          check(failing.has(id) === (type !== "enter"), `a live list has received ${type} for the undecodable record ${id}`);
          failing[type === "leave" ? "delete" : "add"](id);
        }
        seen.push({
          collection,
          revision,
          records: byId(list.values()),
          undecodable: [...failing].sort((a, b) => Number(a) - Number(b)),
          rejected,
          mayLack: false,
          expected: (all) => byId(select(all, indexes, selection)),
        });
        last = revision;
      }
    }
  });
  for (const client of clients) client.close();
}

async function program(run: RecipeRun, collection: string, seen: Seen[], counts: Counted[]): Promise<void> {
  const { random } = run;
  const deploy = () => {
    // Some replicas stay on one member, so that clients of the leader and of followers compete.
    const client = run.client(pick(run, [collection, `${collection} on ${pick(run, MEMBERS)}`]));
    const indexes = pick(run, VERSIONS[collection] ?? []);
    const rejected = anyRejected(run);
    return { client, indexes, rejected, items: open(run, client, collection, indexes, rejected) };
  };
  let process = deploy();
  await untilRecovered(run, async () => {
    const { client, indexes, rejected, items } = process;
    const isChecked = "name" in indexes;
    const { index, ranged, selection } = anySelection(run, indexes);
    const mayLack = collection === "plain" && "index" in selection;
    const descending = random.below(2) === 0;
    const first = <One>(all: One[], limit?: number): One[] => all.slice(0, mayLack ? undefined : limit);
    const read = async (): Promise<void> => {
      const limit = pick(run, [3, 100]);
      const { records, undecodable, revision } = await items.page({ ...selection, descending, limit } as never);
      const expected = (all: readonly Item[]): Item[] =>
        first(entriesIn(all, indexes, { ...selection, descending }), limit).filter((item) => item !== undefined);
      seen.push({ collection, revision, records, undecodable: undecodable.map(({ id }) => id), rejected, mayLack, expected });
    };
    // The range must still hold at the revision of the commit.
    const readInTransaction = async (): Promise<void> => {
      const limit = pick(run, [3, "parts" in selection ? undefined : 20]);
      const body = async (tx: Transaction): Promise<Item[] | number> => {
        const records = await items
          .in(tx)
          .range({ ...selection, descending, limit } as never)
          .catch(undecodableIn);
        await run.sleep(random.below(100));
        tx.put(`${collection}/read ${random.below(100)}`, "");
        return records;
      };
      const { value, revision } = await stm(client, body, { attemptsMax: 3, isolation: pick(run, ISOLATIONS) });
      const result =
        typeof value === "number" ? { records: [], undecodable: [value], hasFailed: true } : { records: value, undecodable: [] };
      const expected = (all: readonly Item[]): Item[] => first(select(all, indexes, { ...selection, descending }), limit);
      seen.push({ collection, revision, ...result, rejected, mayLack, expected });
    };
    const count = async (): Promise<void> => {
      const [before, count, after] = [await client.revision(), await items.count(selection as never), await client.revision()];
      if (!mayLack) counts.push({ collection, revisions: [before, after], count, expected: (all) => select(all, indexes, selection) });
    };
    const iterate = async (): Promise<void> => {
      const records = await Array.fromAsync(open(run, client, collection, indexes).records(selection as never));
      const distinct = new Map(select(records, indexes, selection).map((item) => [item.id, item]));
      check(distinct.size === records.length, `an iteration has yielded ${JSON.stringify(records)}`);
    };
    const progress = async (): Promise<void> => {
      const { total, remaining } = index === undefined ? { total: 0, remaining: 0 } : await items.backfillProgress(index);
      check(remaining >= 0 && remaining <= total, `a backfill has ${remaining} of ${total} records left`);
    };
    const deleteWrongly = async (): Promise<void> => {
      const wrong = { ...ranged, before: pick<unknown>(run, index === "name" ? [undefined, 5] : [undefined, "5", ["5", 1]]) };
      const result = await items
        .deleteAll(wrong as never)
        .catch((error) => (error.reason === "invalid-use" ? undefined : Promise.reject(error)));
      check(!result?.count, `a wrong selection has deleted records: ${JSON.stringify(wrong)}`);
    };
    const put = (): Promise<void> => items.put(anyInput(run, isChecked, rejected), { ttlSeconds: pick(run, [undefined, undefined, 3]) });
    const putTwo = async (tx: Transaction): Promise<void> => {
      // After a first read, the requests of concurrent calls would run in step.
      await tx.get(`${collection}/unused`);
      const { id, name, aliases } = anyInput(run, isChecked, rejected);
      const shared = pick(run, [{}, { id }, { name, aliases }]);
      await Promise.all([0, 1].map(() => items.in(tx).put({ ...anyInput(run, isChecked, rejected), ...shared })));
    };
    const update = async (id = random.below(IDS)): Promise<void> => {
      const updating = items.update(id, (item) => ({ ...item, ...anyFields(run, isChecked, rejected) }));
      await updating.catch((error) => check(undecodableIn(error) === id, `an update of ${id} has failed with ${error}`));
    };
    const rare = [
      deleteWrongly,
      iterate,
      progress,
      () => items.deleteAll(index === "team" ? { index, parts: [random.below(3)], from: 15 } : { parts: [random.below(IDS)] }),
      () => items.dropOtherIndexes(),
      () => items.updateAll(selection as never, withHigherRank),
      () => (collection === "plain" ? items.page() : pick(run, [items.rebuild, items.indexed, items.indexed]).call(items)),
    ];
    const call = unlessFinding(
      pick<() => Promise<unknown>>(run, [
        ...[read, read, read, readInTransaction, readInTransaction, count, put, put, put],
        pick<() => Promise<unknown>>(run, [
          () => items.create({ ...anyInput(run, isChecked, rejected), token: `c${random.below(2 ** 30)}` }),
          () => items.touch(random.below(IDS), { ttlSeconds: 3 }),
          () => items.putAll([0, 1, 2].map(() => anyInput(run, isChecked, rejected))),
        ]),
        () => Promise.all([put(), put(), put()].map(unlessFinding)),
        update,
        () => items.delete(random.below(IDS)),
        () => stm(client, putTwo),
        pick(run, rare),
        pick(run, rare),
      ])(),
    );
    if (run.signal.aborted || random.below(25) > 0) return call;
    // The process dies in the middle of its call and of its backfills.
    await Promise.race([call.catch((error) => isExpected(error) || Promise.reject(error)), run.sleep(random.below(10))]);
    client.close();
    process = deploy();
  });
  process.client.close();
}

/** Writes as the console and `restore-prefix` do. */
async function writeAsConsole(client: EtcdClient, write: KeyWrite): Promise<void> {
  const plan = await planOf(write, async ({ key, isPrefix = false, limit }) => {
    const { kvs, revision } = await client.range(key, { prefix: isPrefix, limit });
    return { revision: BigInt(revision), kvs: kvs.map((kv) => ({ key: kv.key, value: kv.value, lease: String(kv.lease ?? 0n) })) };
  });
  if (plan instanceof Rejection) {
    // It cannot compute the keys of a unique index that only 0.10.0 has registered.
    return check(plan.reason === "duplicate" || plan.message.includes("0.10.0"), `the console rejects ${write.key}: ${plan.message}`);
  }
  const operationOf = ({ key, value, isPrefix = false, keepsLease }: KeyWrite) =>
    value === undefined ? op.delete(key, { prefix: isPrefix }) : op.put(key, value, { keepLease: keepsLease });
  await client
    .txn()
    .if(
      ...plan.guards.map(({ key, isPrefix = false, result, revision }) =>
        compare.modRevision(key, result === "LESS" ? "<" : ">", Number(revision), { prefix: isPrefix }),
      ),
    )
    .do(...[write, ...plan.writes].map(operationOf))
    .commit();
}

/** All that root does without the programs' indexes. */
async function operator(run: RecipeRun): Promise<void> {
  const { random } = run;
  const client = run.client("root");
  const [mixed, plain] = [open(run, client, "mixed", {}), open(run, client, "plain", {})];
  const filler = (n: number): Item => ({
    ...anyInput(run, false),
    id: 1000 + n,
    ...named(`n${1000 + n}`),
    team: 9,
    labels: [],
    status: "paid",
  });
  await Promise.allSettled(Array.from({ length: FILLERS }, (_, n) => mixed.put(filler(n))));
  await untilOver(run, async () => {
    const id = random.below(IDS);
    const key = `mixed/records/${keyPath(id)}`;
    const edited = { id, token: `e${random.below(2 ** 30)}`, ...anyFields(run, false) };
    const restore = async (): Promise<void> => {
      const old = run.history?.flat().find((event) => event.key === key);
      if (old?.type === "put")
        await writeAsConsole(client, {
          key,
          value: JSON.stringify({
            ...JSON.parse(old.kv.value),
            isOld: false,
            isChecked: false,
            since: latestRevision(run),
            token: `r${old.revision}`,
          }),
        });
    };
    const expiring = { ttlSeconds: pick(run, [3, 1000]) };
    const rare = [
      () => mixed.updateAll({}, withHigherRank),
      () => writeAsConsole(client, { key: `mixed/records/${keyPath(random.below(10))}`, isPrefix: true }),
      () => open(run, client, "unused", { name, team }).page({ index: pick(run, ["name", "team"]) }),
    ];
    await unlessFinding(
      pick<() => Promise<unknown>>(run, [
        () => writeAsConsole(client, { key, value: JSON.stringify(edited) }),
        () => writeAsConsole(client, { key }),
        restore,
        () => client.put(`plain/records/${keyPath(id)}`, JSON.stringify(edited)),
        () => stm(client, (tx) => Promise.all([mixed, plain].map((items) => items.in(tx).put(anyInput(run, false), expiring)))),
        pick(run, rare),
      ])(),
    );
  });
  client.close();
}

/** A replica of 0.10.0. In "strict", it declares the unique index. */
async function oldReplica(run: RecipeRun, collection: string, openOld: OpenOld | undefined): Promise<void> {
  const client = run.client(collection);
  const reopen: OpenOld = openOld ?? ((_, isUnique) => new OldReplica<Item>(client, collection, isUnique ? "name" : undefined));
  const [unchecked, checked] = [reopen(collection, false), reopen(collection, true)];
  await untilOver(run, async () => {
    const isChecked = collection === "strict" || run.random.below(3) === 0;
    const [items, id] = [isChecked ? checked : unchecked, run.random.below(IDS)];
    const fields = { ...anyFields(run, isChecked), isOld: true };
    const moveMany = async (): Promise<void> => {
      for (let n = 0; n < FILLERS && collection === "mixed"; n++)
        await unchecked.update(1000 + n, (item) => ({ ...withHigherRank(item), isOld: true }));
    };
    const usual = [
      () => items.put({ id, token: `o${run.random.below(2 ** 30)}`, ...fields }),
      () => items.update(id, (item) => ({ ...item, ...fields })),
      () => unchecked.update(id, (item) => ({ ...withHigherRank(item), isOld: true })),
    ];
    await unlessFinding((run.random.below(60) === 0 ? moveMany : pick(run, usual))());
  });
  client.close();
}

/** Returns the number of pages that it has compared. */
export async function collections(run: RecipeRun, openOld?: OpenOld): Promise<number> {
  const [seen, counts]: [Seen[], Counted[]] = [[], []];
  const programs = ["mixed", "mixed", "mixed", "strict", "strict", "strict", "plain"].map((collection) =>
    program(run, collection, seen, counts),
  );
  const old = ["mixed", "strict"].map((collection) => oldReplica(run, collection, openOld));
  await Promise.all([...programs, ...old, operator(run), liveList(run, "mixed", seen), liveList(run, "strict", seen)]);
  const client = run.client("root");
  await run.sleep(5000);
  await settle(run, "the index keys are exactly those of the records", async () => {
    const indexes = { label, team: changedTeam };
    const items = open(run, client, "mixed", indexes);
    await items.dropOtherIndexes();
    await unlessFinding(items.indexed());
    const { records, revision } = await items.page({ limit: 1000 });
    const { keys } = await client.keys("mixed/index/", { prefix: true, revision });
    const ids = keys.flatMap(({ key }) => (key.endsWith("/definition") ? [] : key.slice(key.indexOf("!") + 1)));
    const labeled = records.flatMap((item) => [...new Set(item.labels)].map((key) => ({ key, ...item }))).sort((a, b) => a.key - b.key);
    const expected = [...labeled, ...select(records, indexes, { index: "team" })].map(({ id }) => keyPath(id));
    check(ids.join() === expected.join(), `the index has the keys ${keys.map(({ key }) => key)}`);
    return true;
  });
  const newest = Math.max(...seen.map(({ revision }) => revision), ...counts.map(({ revisions }) => revisions[1]));
  await settle(run, "the history is complete", async () => latestRevision(run) >= newest);
  return checkHistory(run.history ?? [], seen, counts);
}

export async function runCollections(setup: Setup): Promise<number> {
  return (await runRecipe(setup, (run) => collections(run))).value;
}
