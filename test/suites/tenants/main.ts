/**
 * `npm run suite -- tenants --kubernetes DIR [--minutes 10]`: runs docs/guides/many-control-planes.md
 * with three API servers on three members. One tenant runs away, and is limited and restored. It then
 * stays full for those minutes, and is moved and deleted. The other two must see no failed request.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { prepareBuild } from "../../support/built.ts";
import { KubeApiServer } from "../../support/kube-apiserver.ts";
import { Loop } from "../../support/loop.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { guide, Store } from "./store.ts";

const { values } = parseArgs({ options: { kubernetes: { type: "string" }, minutes: { type: "string", default: "10" } } });
assert(values.kubernetes !== undefined, "--kubernetes must name a directory with kube-apiserver and kube-controller-manager");
const tools = resolve(values.kubernetes);

const PAUSE_MS = 50;
const MAPS = "/api/v1/namespaces/default/configmaps";
const EVENTS = "/api/v1/namespaces/default/events";
const SHOP = "/api/v1/namespaces/shop";
const MANAGER_LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
/** The deletion may need a compaction, and the guide's retention is five minutes. */
const DELETION_MS = 15 * 60_000;
const NOISY = { TENANT: "noisy" };
const MOVING = "Moving a tenant to another cluster";

interface List {
  readonly metadata: { readonly resourceVersion: string };
  readonly items: readonly { readonly metadata: { readonly name: string; readonly uid: string }; readonly data?: object }[];
}

interface Lease {
  readonly spec: { readonly holderIdentity: string; readonly renewTime: string };
}

const step = (text: string): void => console.log(`${Math.round(performance.now() / 1000)} s: ${text}`);
const list = async (kube: KubeApiServer, path: string): Promise<List> => JSON.parse(await kube.send("GET", path));
const contentsOf = ({ items }: List): unknown[] => items.map(({ metadata: { name, uid }, data }) => ({ name, uid, data }));

const junk = (round: number): object => ({ metadata: { name: `junk-${round}` }, data: { junk: randomBytes(25_000).toString("hex") } });

function apiServer(name: string, port: number): KubeApiServer {
  mkdirSync(join(directory, name));
  return new KubeApiServer(tools, join(directory, name), port);
}

async function startApiServer(kube: KubeApiServer, store: Store, tenant: string): Promise<void> {
  const flags = await store.run(guide("Creating a tenant", 1), { TENANT: tenant });
  const [, servers = "", others] = /^--etcd-servers=(\S+) (.*)$/.exec(flags) ?? [];
  await kube.start(servers, `${others} --event-ttl=10s --endpoint-reconciler-type=lease --advertise-address=192.0.2.1`);
  await eventually("the default namespace exists", () => kube.send("GET", "/api/v1/namespaces/default"));
}

/** A quiet tenant's requests. The list comes from the watch cache, which must follow the store. */
async function work(kube: KubeApiServer, round: number): Promise<void> {
  const name = `map-${round}`;
  await kube.send("POST", MAPS, { metadata: { name } });
  assert.equal((await list(kube, MAPS)).items.filter(({ metadata }) => metadata.name === name).length, 1);
  await kube.send("DELETE", `${MAPS}/${name}`);
}

function createEvent(kube: KubeApiServer, name: string): Promise<string> {
  return kube.send("POST", EVENTS, { metadata: { name }, involvedObject: { kind: "ConfigMap", namespace: "default", name: "prices" } });
}

function untilEventsExpire(kube: KubeApiServer): Promise<unknown> {
  return eventually("the events expire", async () => (await list(kube, EVENTS)).items.length === 0);
}

/** The API server has exactly `expected`, also for a client that last saw the list `seen`. */
async function checkNothingIsStale(kube: KubeApiServer, expected: List, seen: List): Promise<void> {
  const { resourceVersion } = seen.metadata;
  for (const query of ["", "resourceVersion=0", `resourceVersion=${resourceVersion}`]) {
    assert.deepEqual(contentsOf(await list(kube, `${MAPS}?${query}`)), contentsOf(expected));
  }
  const resumed = await kube.send("GET", `${MAPS}?watch=true&timeoutSeconds=5&resourceVersion=${resourceVersion}`);
  assert.match(resumed, /"code":410/, "a resumed watch does not make its client list again");
  const { metadata } = seen.items.find((one) => one.metadata.name === "prices") ?? assert.fail("the prices are missing");
  await assert.rejects(kube.send("PATCH", `${MAPS}/prices`, { metadata, data: { tea: "0" } }), /^Error: 409/);
}

async function runAwayAndRestore(kube: KubeApiServer, store: Store): Promise<void> {
  for (const name of ["prices", "menu"]) await kube.send("POST", MAPS, { metadata: { name }, data: { tea: "3" } });
  await createEvent(kube, "restored");
  const good = await list(kube, MAPS);
  // The backup takes the time of a change just after its response.
  await sleep(1000);
  const WHEN = new Date().toISOString();
  await sleep(100);

  step("the tenant runs away");
  await kube.send("PATCH", `${MAPS}/prices`, { data: { tea: "300" } });
  await kube.send("DELETE", `${MAPS}/menu`);
  {
    await using runaway = new Loop((round) => kube.send("POST", MAPS, junk(round)), PAUSE_MS);
    await eventually("the runaway has written 2 MB", () => runaway.successes >= 40);
    const usage = await store.run(guide("Finding and limiting a noisy tenant"), NOISY);
    assert.deepEqual(usage.match(/(?<=^FOLDER.*\n)\S+/gm), ['"/tenants/noisy/"', '"/tenants/noisy/configmaps/"'], usage);
    assert.deepEqual(runaway.failures, []);
    await store.run(guide("Finding and limiting a noisy tenant", 1), NOISY);
    await eventually("the limit stops the runaway", () => runaway.failures.length > 0);
    for (const failure of runaway.failures) assert.match(failure, /has reached its limit/);
  }
  await untilEventsExpire(kube);
  const seen = await list(kube, MAPS);

  step("restoring it");
  await kube.stop();
  assert.match(await store.run(guide("Restoring a tenant"), { ...NOISY, WHEN }), /^create +"\/tenants\/noisy\/events\/default\/restored"/m);
  await startApiServer(kube, store, NOISY.TENANT);
  await checkNothingIsStale(kube, good, seen);
  await untilEventsExpire(kube);
}

/** Its controller manager keeps its leadership, and can then delete the namespace that fills it. */
async function stayFull(kube: KubeApiServer, store: Store): Promise<void> {
  const manager = kube.spawn("kube-controller-manager", `--kubeconfig=${kube.kubeconfig} --secure-port=0 --controllers=namespace`);
  const leadership = async (): Promise<Lease["spec"]> => (JSON.parse(await kube.send("GET", MANAGER_LEASE)) as Lease).spec;
  let last = await eventually("the controller manager leads", leadership);
  await kube.send("POST", "/api/v1/namespaces", { metadata: { name: "shop" } });
  for (let round = 0; round < 40; round += 1) await kube.send("POST", `${SHOP}/configmaps`, junk(round));
  await store.run(guide("Finding and limiting a noisy tenant", 1), NOISY);
  for (const endMs = performance.now() + Number(values.minutes) * 60_000; performance.now() < endMs;) {
    await sleep(20_000);
    await assert.rejects(kube.send("POST", `${SHOP}/configmaps`, junk(40)), /has reached its limit/);
    const now = await leadership();
    assert.deepEqual([manager.ending, now.holderIdentity, now.renewTime > last.renewTime], [undefined, last.holderIdentity, true]);
    assert.match(await store.run("holdfastctl get /tenants/noisy/masterleases/ --prefix --keys-only"), /192\.0\.2\.1/);
    last = now;
  }
  step("deleting its namespace");
  // This updates the namespace. The earlier runaway's history blocks that until the first compaction.
  const unlessHistory = (error: Error): undefined => void assert.match(error.message, /because of its history/);
  for (
    const endMs = performance.now() + DELETION_MS;
    (await kube.send("DELETE", SHOP).catch(unlessHistory)) === undefined;
    await sleep(1000)
  )
    assert(performance.now() < endMs, "no compaction has let the deletion begin");
  await eventually("the namespace is gone", () => assert.rejects(kube.send("GET", SHOP), /^Error: 404/).then(() => true), DELETION_MS);
  await store.run('holdfastctl limit set "/tenants/$TENANT/" --bytes 200MB', NOISY);
}

async function move(kube: KubeApiServer, from: Store, to: Store): Promise<void> {
  await kube.send("PATCH", `${MAPS}/prices`, { data: { tea: "4" } });
  const seen = await list(kube, MAPS);
  await createEvent(kube, "moved");
  await kube.stop();
  const noted = await from.run(`${guide(MOVING)}\necho "$OLD_REVISION $OLD_BACKUP"`, NOISY);
  const [OLD_REVISION = "", OLD_BACKUP = ""] = noted.split(/\s/).slice(-2);
  const copy = (): Promise<string> => to.run(guide(MOVING, 1), { ...NOISY, OLD_REVISION, OLD_BACKUP });

  await to.run(guide("Creating a tenant"), NOISY);
  await assert.rejects(copy(), /^Not copied/m);
  await to.bumpRevision(OLD_REVISION);
  assert.match(await copy(), /^create +"\/tenants\/noisy\/events\/default\/moved"/m);
  await startApiServer(kube, to, NOISY.TENANT);
  await checkNothingIsStale(kube, seen, seen);
  await untilEventsExpire(kube);
}

async function remove(store: Store): Promise<void> {
  await store.run(guide("Deleting a tenant"), NOISY);
  const left = await store.run('holdfastctl get "" --prefix --keys-only; holdfastctl user list; holdfastctl role list');
  assert.doesNotMatch(left, /noisy/);
}

async function run(): Promise<void> {
  await using east = new Store(join(directory, "east"), 3, 2379);
  await using west = new Store(join(directory, "west"), 1, 2479);
  await using first = apiServer("first", 6443);
  await using second = apiServer("second", 6444);
  await using noisy = apiServer("noisy", 6445);
  const create = async (kube: KubeApiServer, TENANT: string): Promise<void> => {
    await east.run(guide("Creating a tenant"), { TENANT });
    await startApiServer(kube, east, TENANT);
  };
  // A shorter run keeps the guide's ratio of five minutes to ten, because it waits for compactions.
  await Promise.all([east.start(`--auto-compaction-retention=${Math.ceil(Number(values.minutes) * 30)}s`), west.start()]);
  await Promise.all([create(first, "first"), create(second, "second")]);

  await using firstLoad = new Loop((round) => work(first, round), PAUSE_MS);
  await using secondLoad = new Loop((round) => work(second, round), PAUSE_MS);
  step("creating the third tenant");
  await create(noisy, NOISY.TENANT);
  await runAwayAndRestore(noisy, east);
  step("keeping it full");
  await stayFull(noisy, east);
  step("moving it");
  await move(noisy, east, west);
  step("deleting it");
  await remove(east);
  await work(noisy, 0);
  await noisy.stop();
  step("restarting the members");
  await east.restartInTurn();

  for (const load of [firstLoad, secondLoad]) {
    const before = load.successes;
    await eventually("the quiet tenant continues", () => load.successes > before);
    await load[Symbol.asyncDispose]();
  }
  assert.deepEqual([...firstLoad.failures, ...secondLoad.failures], []);
  step(`the quiet tenants made ${3 * (firstLoad.successes + secondLoad.successes)} requests without a failure`);
}

prepareBuild();
execFileSync("ip", ["link", "set", "lo", "up"]);
const directory = mkdtempSync(join(tmpdir(), "holdfast-tenants-"));
step(`a failure leaves the logs in ${directory}`);
await run();
rmSync(directory, { recursive: true });
// Every failure above throws.
console.log("1 passed, 0 failed");
