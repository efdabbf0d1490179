/**
 * Programs of several versions share a collection, crash, and are replaced by other versions. Each
 * page that one of them reads must equal the model, which is the records at the page's revision.
 */
import { Collection, type IndexDefinitions, type KeyParts, type RecordSelection, stm } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, json, keyPath } from "../../../src/client/index.ts";
import { check, isExpected, type RecipeRun, settle, untilOver } from "./checks.ts";
import { runRecipe, type Setup } from "./recipe-run.ts";

interface Item {
  readonly id: number;
  readonly name: number | null;
  readonly team: number;
  readonly rank: number;
}

/** A page that is compared once the history has its revision. */
interface Seen {
  readonly collection: string;
  readonly revision: number;
  readonly ids: readonly number[];
  expected(items: readonly Item[]): number[];
}

const IDS = 40;
const name = { unique: true, key: (item: Item) => item.name };
const team = { key: (item: Item) => [item.team, item.rank] };
const changedTeam = { version: 2, key: (item: Item) => (item.rank % 5 === 0 ? undefined : [item.team, -item.rank]) };
/** Every version of "strict" knows the unique index, so it never has a duplicate. */
const VERSIONS: Readonly<Record<string, readonly IndexDefinitions<Item>[]>> = {
  mixed: [{}, { name, team }, { name, team: changedTeam }, { team: changedTeam }],
  strict: [{ name }, { name, team }],
};

const open = (client: EtcdClient, collection: string, indexes: IndexDefinitions<Item>): Collection<Item> =>
  new Collection(client, collection, { codec: json<Item>(), id: ({ id }) => id, indexes });
const partsOf = (key: KeyParts | undefined | null): number[] | undefined =>
  [key ?? []].flat().length === 0 ? undefined : ([key].flat() as number[]);

function select(items: readonly Item[], indexes: IndexDefinitions<Item>, { index, parts = [], from }: RecordSelection): number[] {
  const placed = items.flatMap((item) => {
    const key = partsOf(index === undefined ? item.id : indexes[index]?.key(item));
    const isInside =
      key !== undefined &&
      parts.every((part, at) => key[at] === part) &&
      (from === undefined || (key[parts.length] as number) >= (from as number));
    return isInside ? [[...key, item.id]] : [];
  });
  return placed
    .sort((a, b) => a.map((part, at) => part - (b[at] as number)).find((order) => order !== 0) ?? 0)
    .map((key) => key.at(-1) as number);
}

async function program(run: RecipeRun, collection: string, seen: Seen[]): Promise<void> {
  const { random } = run;
  const pick = <T>(options: readonly T[]): T => options[random.below(options.length)] as T;
  const anyItem = (id = random.below(IDS)): Item => ({
    id,
    name: pick([null, random.below(2 * IDS), random.below(4)]),
    team: random.below(3),
    rank: random.below(20),
  });
  const deploy = () => {
    const [client, indexes] = [run.client(collection), pick(VERSIONS[collection] ?? [])];
    return { client, indexes, items: open(client, collection, indexes) };
  };
  let process = deploy();
  await untilOver(run, async () => {
    const { client, indexes, items } = process;
    const index = pick([undefined, ...Object.keys(indexes)]);
    const selection = { index, parts: index === "team" ? [random.below(3)] : [], from: pick([undefined, random.below(20) - 8]) };
    const read = async (): Promise<void> => {
      const [descending, limit] = [random.below(2) === 0, pick([3, 100])];
      const { records, revision } = await items.page({ ...selection, descending, limit });
      const expected = (all: readonly Item[]): number[] =>
        (descending ? select(all, indexes, selection).reverse() : select(all, indexes, selection)).slice(0, limit);
      seen.push({ collection, revision, ids: records.map(({ id }) => id), expected });
    };
    const put = (): Promise<void> => items.put(anyItem(), { ttlSeconds: pick([undefined, undefined, 3]) });
    const rare = [
      () => items.deleteAll({ ...selection, from: 15 }),
      () => items.dropOtherIndexes(),
      () => items.updateAll(selection, (item) => ({ ...item, rank: item.rank + 1 })),
    ];
    const call = pick<() => Promise<unknown>>([
      ...[read, read, read, put, put, put],
      () => Promise.all([put(), put(), put()]),
      () => items.update(random.below(IDS), ({ id }) => anyItem(id)),
      () => items.delete(random.below(IDS)),
      () => stm(client, (tx) => Promise.all([anyItem(), anyItem()].map((item) => items.in(tx).put(item)))),
      pick(rare),
    ])();
    if (random.below(25) > 0) return void (await call.catch((error) => error.reason === "duplicate" || Promise.reject(error)));
    // The process dies in the middle of its call and of its backfills.
    await Promise.race([call.catch((error) => isExpected(error) || Promise.reject(error)), run.sleep(random.below(10))]);
    client.close();
    process = deploy();
  });
  process.client.close();
}

/** Returns the number of pages that it has compared. */
export async function collections(run: RecipeRun): Promise<number> {
  const seen: Seen[] = [];
  await Promise.all(["mixed", "mixed", "mixed", "strict", "strict"].map((collection) => program(run, collection, seen)));
  const client = run.client("checker");
  await run.sleep(5000);
  await settle(run, "the index keys are exactly those of the records", async () => {
    const indexes = { team: changedTeam };
    const items = open(client, "mixed", indexes);
    await items.dropOtherIndexes();
    await items.indexed();
    const { records, revision } = await items.page();
    const { keys } = await client.keys("mixed/index/", { prefix: true, revision });
    const ids = keys.map(({ key }) => key.slice(key.indexOf("!") + 1));
    check(
      ids.join() ===
        select(records, indexes, { index: "team" })
          .map((id) => keyPath(id))
          .join(),
      `the index has the keys ${keys.map(({ key }) => key)}`,
    );
    return true;
  });
  const history = run.history ?? [];
  const newest = Math.max(...seen.map(({ revision }) => revision));
  await settle(run, "the history is complete", async () => (history.at(-1)?.[0]?.revision ?? 0) >= newest);

  const stored = new Map<string, Item>();
  const itemsOf = (collection: string): Item[] => [...stored].flatMap(([key, item]) => (key.startsWith(collection) ? item : []));
  let compared = 0;
  for (const events of history) {
    for (const event of events.filter(({ key }) => key.includes("/records/")))
      if (event.type === "put") stored.set(event.key, JSON.parse(event.kv.value));
      else stored.delete(event.key);
    const names = itemsOf("strict").flatMap((item) => item.name ?? []);
    check(new Set(names).size === names.length, `a unique index has duplicates among ${names}`);
    for (const { collection, revision, ids, expected } of seen.filter((page) => page.revision === events[0]?.revision)) {
      check(
        ids.join() === expected(itemsOf(collection)).join(),
        `at revision ${revision}, a page has [${ids}] instead of [${expected(itemsOf(collection))}]`,
      );
      compared += 1;
    }
  }
  return compared;
}

export async function runCollections(setup: Setup): Promise<number> {
  return (await runRecipe(setup, collections)).value;
}
