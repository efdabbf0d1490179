/**
 * Programs of several versions share collections, crash, and are replaced by other versions.
 * Scripts without the indexes and the console write beside them. `collections-model.ts` checks the
 * history.
 *
 * A client's name begins with its user, who is "root" or may only use the collection of that name.
 */
import { z } from "zod";
import { type KeyWrite, upkeepOf } from "../../../src/base/collection-upkeep.ts";
import { Collection, type IndexDefinitions, type RecordSelection, stm, type Transaction } from "../../../src/client/concurrency/index.ts";
import { compare, type EtcdClient, EtcdError, keyPath, op } from "../../../src/client/index.ts";
import { check, isExpected, MEMBERS, type RecipeRun, settle, untilOver, untilRecovered } from "./checks.ts";
import { type Counted, checkHistory, entriesIn, type Item, type Seen, select } from "./collections-model.ts";
import { runRecipe, type Setup } from "./recipe-run.ts";

const IDS = 40;
/** With these records, "mixed" has more than a read accepts as pending. */
const FILLERS = 130;
const name = { unique: true, key: (item: Item) => item.name };
const changedName = { ...name, version: 2 };
const team = { key: (item: Item) => [item.team, item.rank] };
const changedTeam = { version: 2, key: (item: Item) => (item.rank % 5 === 0 ? undefined : [item.team, -item.rank]) };
const aliases = { unique: true, keys: (item: Item) => (item.name === null ? [] : [item.name, `${item.name}x`]) };
const label = { keys: ({ id, team, rank }: Item) => (id >= IDS || rank % 4 === 0 ? [] : [team, rank % 5, rank % 7]) };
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
const FINDINGS = ["permission-denied", "index-mismatch", "undecodable"];

const pick = <T>({ random }: RecipeRun, options: readonly T[]): T => options[random.below(options.length)] as T;
const latestRevision = ({ history }: RecipeRun): number => history?.at(-1)?.[0]?.revision ?? 0;

function open(run: RecipeRun, client: EtcdClient, collection: string, indexes: IndexDefinitions<Item>): Collection<Item> {
  const older = z.object({
    id: z.number(),
    name: z.string().toLowerCase().nullable(),
    team: z.coerce.number(),
    rank: z.number().default(0),
    token: z.string().default(() => `t${run.random.below(2 ** 30)}`),
    isChecked: z.boolean(),
    since: z.number(),
  });
  const schema = pick(run, [older, older.extend({ note: z.string().optional() })]);
  return new Collection<Item>(client, collection, { schema, id: ({ id }) => id, indexes });
}

/** The fields that an update changes. */
function anyFields(run: RecipeRun, isChecked: boolean): Omit<Item, "id" | "token"> {
  const { random } = run;
  // Concurrent calls compete for this name while it is still free.
  const fresh = 2000 + Math.floor(run.clock.monotonicMs() / 50);
  const some = pick(run, [null, random.below(2 * IDS), 1000 + random.below(FILLERS), fresh, fresh, fresh]);
  return { name: some === null ? null : `n${some}`, team: random.below(3), rank: random.below(20), isChecked, since: latestRevision(run) };
}

/** The schema generates the token, converts the name and the team, and strips the role. */
function anyInput(run: RecipeRun, isChecked: boolean): Item {
  const fields = anyFields(run, isChecked);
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
    const anyReplica = () => open(run, pick(run, clients), collection, indexes);
    const page = await anyReplica().page({ ...selection, limit: 1000 } as never);
    const list = new Map<unknown, Item>(page.records.map((item) => [item.id, item]));
    for (let [resumes, last] = [0, page.revision]; resumes < 3; resumes += 1) {
      const watcher = anyReplica().watch({ ...selection, fromRevision: last + 1 } as never);
      void run.sleep(run.random.below(600)).then(() => watcher.close());
      for await (const { changes, revision } of watcher) {
        for (const { type, id, record } of changes) {
          check(list.has(id) === (type !== "enter"), `a live list has received ${type} for the record ${id}`);
          check(
            select([record], indexes, selection).length === 1,
            `a live list has received ${JSON.stringify(record)} of another selection`,
          );
          if (type === "leave") list.delete(id);
          else list.set(id, record);
        }
        seen.push({
          collection,
          revision,
          records: byId(list.values()),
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
    return { client, indexes, items: open(run, client, collection, indexes) };
  };
  let process = deploy();
  await untilRecovered(run, async () => {
    const { client, indexes, items } = process;
    const isChecked = "name" in indexes;
    const { index, ranged, selection } = anySelection(run, indexes);
    const mayLack = collection === "plain" && "index" in selection;
    const descending = random.below(2) === 0;
    const first = <One>(all: One[], limit?: number): One[] => (descending ? all.reverse() : all).slice(0, mayLack ? undefined : limit);
    const read = async (): Promise<void> => {
      const limit = pick(run, [3, 100]);
      const { records, revision } = await items.page({ ...selection, descending, limit } as never);
      const expected = (all: readonly Item[]): Item[] =>
        first(entriesIn(all, indexes, selection), limit).filter((item) => item !== undefined);
      seen.push({ collection, revision, records, mayLack, expected });
    };
    // The range must still hold at the revision of the commit.
    const readInTransaction = async (): Promise<void> => {
      const limit = pick(run, [3, "parts" in selection ? undefined : 20]);
      const body = async (tx: Transaction): Promise<Item[]> => {
        const records = await items.in(tx).range({ ...selection, descending, limit } as never);
        await run.sleep(random.below(100));
        tx.put(`${collection}/read ${random.below(100)}`, "");
        return records;
      };
      const { value: records, revision } = await stm(client, body, { attemptsMax: 3, isolation: pick(run, ISOLATIONS) });
      seen.push({ collection, revision, records, mayLack, expected: (all) => first(select(all, indexes, selection), limit) });
    };
    const count = async (): Promise<void> => {
      const [before, count, after] = [await client.revision(), await items.count(selection as never), await client.revision()];
      if (!mayLack) counts.push({ collection, revisions: [before, after], count, expected: (all) => select(all, indexes, selection) });
    };
    const iterate = async (): Promise<void> => {
      const records = await Array.fromAsync(items.records(selection as never));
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
    const put = (): Promise<void> => items.put(anyInput(run, isChecked), { ttlSeconds: pick(run, [undefined, undefined, 3]) });
    const rare = [
      deleteWrongly,
      iterate,
      progress,
      () => items.deleteAll(index === "team" ? { index, parts: [random.below(3)], from: 15 } : { parts: [random.below(IDS)] }),
      () => items.dropOtherIndexes(),
      () => items.updateAll(selection as never, (item) => ({ ...item, rank: item.rank + 1 })),
      () => (collection === "plain" ? items.page() : pick(run, [items.rebuild, items.indexed, items.indexed]).call(items)),
    ];
    const call = unlessFinding(
      pick<() => Promise<unknown>>(run, [
        ...[read, read, read, readInTransaction, readInTransaction, count, put, put, put],
        pick<() => Promise<unknown>>(run, [
          () => items.create({ ...anyInput(run, isChecked), token: `c${random.below(2 ** 30)}` }),
          () => items.touch(random.below(IDS), { ttlSeconds: 3 }),
          () => items.putAll([0, 1, 2].map(() => anyInput(run, isChecked))),
        ]),
        () => Promise.all([put(), put(), put()].map(unlessFinding)),
        () => items.update(random.below(IDS), (item) => ({ ...item, ...anyFields(run, isChecked) })),
        () => items.delete(random.below(IDS)),
        () => stm(client, (tx) => Promise.all([0, 1].map(() => items.in(tx).put(anyInput(run, isChecked))))),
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
  const upkeep = await upkeepOf(write, async ({ key, isPrefix = false, limit }) => {
    const { kvs, revision } = await client.range(key, { prefix: isPrefix, limit });
    return { revision: BigInt(revision), kvs: kvs.map((kv) => ({ key: kv.key, value: kv.value, lease: String(kv.lease ?? 0n) })) };
  });
  if (upkeep === "index-key") throw new Error(`the console rejects a write of ${write.key}`);
  const operationOf = ({ key, value, isPrefix = false }: KeyWrite) =>
    value === undefined ? op.delete(key, { prefix: isPrefix }) : op.put(key, value);
  await client
    .txn()
    .if(
      ...upkeep.guards.map(({ key, isPrefix = false, result, revision }) =>
        compare.modRevision(key, result === "LESS" ? "<" : ">", Number(revision), { prefix: isPrefix }),
      ),
    )
    .do(...[write, ...upkeep.writes].map(operationOf))
    .commit();
}

/** All that root does without the programs' indexes. */
async function operator(run: RecipeRun): Promise<void> {
  const { random } = run;
  const client = run.client("root");
  const [mixed, plain] = [open(run, client, "mixed", {}), open(run, client, "plain", {})];
  const filler = (n: number): Item => ({ ...anyInput(run, false), id: 1000 + n, name: `n${1000 + n}`, team: 9 });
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
          value: JSON.stringify({ ...JSON.parse(old.kv.value), isChecked: false, token: `r${old.revision}` }),
        });
    };
    const expiring = { ttlSeconds: pick(run, [3, 1000]) };
    const rare = [
      () => mixed.updateAll({}, (item) => ({ ...item, rank: (item.rank + 1) % 20 })),
      () => writeAsConsole(client, { key: `mixed/records/${keyPath(random.below(10))}`, isPrefix: true }),
      () => open(run, client, "unused", { name, team }).page({ index: pick(run, ["name", "team"]) }),
    ];
    await unlessFinding(
      pick<() => Promise<unknown>>(run, [
        () => writeAsConsole(client, { key, value: JSON.stringify(edited) }),
        () => writeAsConsole(client, { key }),
        restore,
        // Many of them would be taken for a changed index function.
        () => client.put(`plain/records/${keyPath(id % 6)}`, JSON.stringify({ ...edited, id: id % 6 })),
        () => stm(client, (tx) => Promise.all([mixed, plain].map((items) => items.in(tx).put(anyInput(run, false), expiring)))),
        pick(run, rare),
      ])(),
    );
  });
  client.close();
}

/** Returns the number of pages that it has compared. */
export async function collections(run: RecipeRun): Promise<number> {
  const [seen, counts]: [Seen[], Counted[]] = [[], []];
  const programs = ["mixed", "mixed", "mixed", "strict", "strict", "strict", "plain"].map((collection) =>
    program(run, collection, seen, counts),
  );
  await Promise.all([...programs, operator(run), liveList(run, "mixed", seen), liveList(run, "strict", seen)]);
  const client = run.client("root");
  await run.sleep(5000);
  await settle(run, "the index keys are exactly those of the records", async () => {
    const indexes = { label, team: changedTeam };
    const items = open(run, client, "mixed", indexes);
    await items.dropOtherIndexes();
    await unlessFinding(items.indexed());
    const { records, revision } = await items.page({ limit: 1000 });
    const { keys } = await client.keys("mixed/index/", { prefix: true, revision });
    const ids = keys.map(({ key }) => key.slice(key.indexOf("!") + 1));
    const labeled = records
      .flatMap((item) => [...new Set(label.keys(item))].map((key) => ({ key, ...item })))
      .sort((a, b) => a.key - b.key);
    const expected = [...labeled, ...select(records, indexes, { index: "team" })].map(({ id }) => keyPath(id));
    check(ids.join() === expected.join(), `the index has the keys ${keys.map(({ key }) => key)}`);
    return true;
  });
  const newest = Math.max(...seen.map(({ revision }) => revision), ...counts.map(({ revisions }) => revisions[1]));
  await settle(run, "the history is complete", async () => latestRevision(run) >= newest);
  return checkHistory(run.history ?? [], seen, counts);
}

export async function runCollections(setup: Setup): Promise<number> {
  return (await runRecipe(setup, collections)).value;
}
