/**
 * The command in real processes: kill, damage, stop and continue, and one member instead of many.
 */
import { closeSync, openSync, readdirSync, readFileSync, readSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { contentsOf } from "../../support/directory-contents.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind, type MemberSpec, postJson, type ServerProcess, untilServing } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

const ELECTION_MS = 1000;
const cluster = new ProcessCluster({
  kind: holdfastKind(SERVER),
  size: 3,
  portBase: await freePorts(6),
  flags: ["--heartbeat-interval", "100", "--election-timeout", String(ELECTION_MS)],
});
const members = cluster.list.map(({ spec }) => spec);

beforeAll(prepareBuild, 120_000);
afterAll(() => cluster.close());

const launch = ({ name }: MemberSpec, more: readonly string[] = []): ServerProcess => cluster.launch(cluster.member(name), more);
const processOf = ({ name }: MemberSpec): ServerProcess => cluster.member(name).process as ServerProcess;

function damageLog(member: MemberSpec): void {
  const wal = join(member.dataDir, "member", "wal");
  const name = readdirSync(wal).find((one) => one.endsWith(".wal")) as string;
  const file = openSync(join(wal, name), "r+");
  // More than what fills a record up, where nothing would be lost.
  const bytes = Buffer.alloc(16);
  readSync(file, bytes, 0, bytes.length, 3000);
  writeSync(
    file,
    bytes.map((byte) => byte ^ 16),
    0,
    bytes.length,
    3000,
  );
  closeSync(file);
}

async function call(member: MemberSpec, path: string, body: unknown, deadlineMs = 10_000): Promise<Record<string, unknown>> {
  const { status, text } = await postJson(member.clientUrl, `/v3/${path}`, body, deadlineMs);
  if (status !== 200) throw new Error(`${status} ${text}`);
  return JSON.parse(text) as Record<string, unknown>;
}

/** Until it is acknowledged: on a busy machine leaders change by themselves. */
async function put(member: MemberSpec, key: string, value: string): Promise<void> {
  await eventually(`${key} is written`, () => call(member, "kv/put", { key: btoa(key), value: btoa(value) }), 30_000);
}

async function get(member: MemberSpec, key: string, deadlineMs?: number): Promise<string | undefined> {
  const { kvs } = (await call(member, "kv/range", { key: btoa(key) }, deadlineMs)) as { kvs?: { value: string }[] };
  return kvs === undefined ? undefined : atob(kvs[0]?.value ?? "");
}

async function leader(among: readonly MemberSpec[] = members): Promise<MemberSpec> {
  return eventually(
    "a leader",
    async () => {
      for (const member of among) {
        const { header, leader: id } = (await call(member, "maintenance/status", {}, 1000)) as {
          header: { member_id: string };
          leader: string;
        };
        if (header.member_id === id) return member;
      }
      return undefined;
    },
    30_000,
  );
}

/** The log lines of a member, parsed. */
function lines(one: ServerProcess): Record<string, unknown>[] {
  return one
    .output()
    .split("\n")
    .flatMap((line) => (line.startsWith("{") ? [JSON.parse(line) as Record<string, unknown>] : []));
}

/** In this order: each goes on with the members of the one before. */
describe("three processes", () => {
  it("a paused leader serves no stale read after it resumes (BR15, BR17)", async () => {
    for (const member of members) launch(member);
    for (const member of members) await untilServing(processOf(member), member.clientUrl);
    for (let i = 0; i < 40; i++) await put(members[i % 3] as MemberSpec, `key/${i}`, `value ${i}`);
    let round = 0;
    for (const pauseMs of [0.4 * ELECTION_MS, 3 * ELECTION_MS]) {
      const old = await leader();
      const others = members.filter((member) => member !== old);
      const writer = others[0] as MemberSpec;
      await put(old, "round", String(round));
      processOf(old).signal("SIGSTOP");
      const stopped = performance.now();
      // Asked while it stands still and read by it when it goes on; and asked again and again
      // from then on.
      const early = Array.from({ length: 20 }, () => get(old, "round", 20_000).catch(() => "no answer"));
      if (pauseMs > 2 * ELECTION_MS) {
        await leader(others);
        round += 1;
        await put(writer, "round", String(round));
      }
      await eventually("it has been paused for long enough", () => performance.now() - stopped >= pauseMs, 30_000);
      const at = round;
      const late: Promise<string | undefined>[] = [];
      processOf(old).signal("SIGCONT");
      for (let i = 0; i < 50; i++) {
        late.push(get(old, "round", 20_000).catch(() => "no answer"));
        await new Promise((resolve) => setImmediate(resolve));
      }
      // The write was acknowledged before any of the late ones was sent, so none may say anything
      // older; the early ones were sent before it.
      for (const answer of await Promise.all(late)) expect([String(at), "no answer"]).toContain(answer);
      for (const answer of await Promise.all(early)) expect([String(at - 1), String(at), "no answer"]).toContain(answer);
      await eventually("it serves again", async () => (await get(old, "round", 2000)) === String(at), 30_000);
    }
  }, 120_000);

  it("a killed member with a damaged log heals from the others (BW20)", async () => {
    const lost = members.find((member) => member !== members[0]) as MemberSpec;
    await processOf(lost).kill();
    damageLog(lost);
    for (let i = 0; i < 20; i++) await put(members[0] as MemberSpec, `meanwhile/${i}`, "1");
    const healed = launch(lost);
    await untilServing(healed, lost.clientUrl);
    await eventually("it has what was there before", async () => (await get(lost, "key/39")) === "value 39", 30_000);
    await eventually("it has what came meanwhile", async () => (await get(lost, "meanwhile/19")) === "1", 30_000);
    expect(lines(healed).map(({ msg }) => msg)).toContain("this member is healed; it votes and serves again");
    const { header } = (await call(lost, "kv/range", { key: btoa("key/39") })) as { header: { revision: string } };
    const { revision } = header;
    const hashes = await Promise.all(
      members.map((member) =>
        eventually(`${member.name} has it all`, async () => (await call(member, "maintenance/hashkv", { revision })).hash, 30_000),
      ),
    );
    expect(new Set(hashes).size).toBe(1);
  }, 120_000);

  it("one of three continues alone by --force-new-cluster, and nothing that was acknowledged is lost (BM6, BM8)", async () => {
    const [survivor, ...others] = members as [MemberSpec, ...MemberSpec[]];
    for (const member of members) await processOf(member).kill();
    const alone = launch(survivor, ["--force-new-cluster"]);
    await untilServing(alone, survivor.clientUrl);
    expect(lines(alone).map(({ msg }) => msg)).toContain("forcing restart member");
    await eventually("it has everything", async () => (await get(survivor, "meanwhile/19")) === "1", 30_000);
    const list = async (): Promise<unknown[]> =>
      ((await call(survivor, "cluster/member/list", {})) as { members: { name: string }[] }).members.map(({ name }) => name);
    expect(await list()).toEqual([survivor.name]);
    await put(survivor, "alone", "1");
    // The others come back by mistake: it is not moved, and says that they are out.
    const zombies = others.map((member) => launch(member));
    for (const zombie of zombies) expect((await zombie.ended).code).toBe(0);
    expect(await list()).toEqual([survivor.name]);
    // And without the flag it is the same.
    await processOf(survivor).kill();
    await untilServing(launch(survivor), survivor.clientUrl);
    expect(await list()).toEqual([survivor.name]);
    expect(await get(survivor, "alone")).toBe("1");
  }, 120_000);

  it("a store with a zeroed block is rebuilt from the log (BW18)", async () => {
    const [member] = members as [MemberSpec, ...MemberSpec[]];
    for (let i = 0; i < 100; i += 1) await put(member, `stored/${i}`, "v".repeat(200));
    await call(member, "maintenance/defragment", {});
    await processOf(member).kill();
    const store = join(member.dataDir, "member", "snap", "db");
    const table = readdirSync(join(store, "format-2"))
      .filter((name) => name.endsWith(".seg"))
      .map((name) => join(store, "format-2", name))
      .find((path) => readFileSync(path).length > 10_000) as string;
    writeFileSync(table, readFileSync(table).fill(0, 9000, 9512));
    const again = launch(member);
    await untilServing(again, member.clientUrl);
    expect(again.output()).toMatch(/rebuilding the store from the write-ahead log/);
    for (const i of [0, 50, 99]) expect(await get(member, `stored/${i}`)).toBe("v".repeat(200));
  }, 120_000);

  it("the only member with a damaged log fails to start, in one line, and changes nothing (BW20)", async () => {
    const [member] = members as [MemberSpec, ...MemberSpec[]];
    await processOf(member).kill();
    damageLog(member);
    const before = contentsOf(member.dataDir, /\/(db|lock)\//);
    for (const more of [[], ["--force-new-cluster"]]) {
      const refused = launch(member, more);
      expect((await refused.ended).code).toBe(1);
      const last = lines(refused).at(-1);
      expect(last).toMatchObject({ level: "fatal" });
      expect(String(last?.error)).toMatch(/damaged.*holdfastutl salvage /);
      expect(refused.output()).not.toContain("    at ");
      expect(contentsOf(member.dataDir, /\/(db|lock)\//)).toEqual(before);
    }
  }, 60_000);
});
