/**
 * The client tool with all endpoints of a cluster whose leader is killed: it goes on, and what it
 * watches comes whole and once.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { freePorts } from "../../../support/free-ports.ts";
import { PackedPackage } from "../../../support/packed.ts";
import { ProcessCluster } from "../../../support/process-cluster.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { runCtl } from "./support.ts";

const PUTS = 20;
const KILL_AT = 6;
/** It is renewed three times as often. */
const TTL = "6";

let packed: PackedPackage;

beforeAll(() => {
  packed = PackedPackage.make();
}, 180_000);

afterAll(async () => {
  await packed?.close();
});

describe("holdfastctl", () => {
  it("continues when the leader is killed", async () => {
    const kind = holdfastKind(packed.commands.holdfast as string);
    await using cluster = new ProcessCluster({ kind, size: 3, portBase: await freePorts(6), flags: ["--log-level", "error"] });
    await cluster.startAll();
    const all = cluster.urls;
    const ctl = (...words: string[]): ReturnType<typeof runCtl> => runCtl(["--endpoints", all.join(","), ...words]);

    // Each of them loses its connection if it is the leader's: of four at least one does.
    const watches = Array.from({ length: 4 }, () =>
      packed.start("holdfastctl", ["--endpoints", all.join(","), "watch", "n", "--rev", "1"]),
    );
    await ctl("put", "n", "first");
    for (const watch of watches) await watch.says(/PUT\nn\nfirst\n/);
    // After the watches have started, so that their start does not use up the TTL.
    const granted = await ctl("lease", "grant", TTL);
    const lease = /lease ([0-9a-f]{16}) granted/.exec(granted.stdout.toString())?.[1] ?? "";
    const keeping = packed.start("holdfastctl", ["--endpoints", all.join(","), "lease", "keep-alive", lease]);
    await keeping.says(/keepalived/);

    const acknowledged: string[] = [];
    for (let at = 0; at < PUTS; at += 1) {
      if (at === KILL_AT) {
        await cluster.kill(await cluster.leader());
      }
      // A put that was under way at the leader's end may have happened or not, and is not
      // repeated.
      if ((await ctl("put", "n", String(at), "--command-timeout", "20s")).status === 0) acknowledged.push(String(at));
    }
    expect(acknowledged.length).toBeGreaterThanOrEqual(PUTS - 1);
    for (const watch of watches) {
      await watch.says(new RegExp(`PUT\\nn\\n${PUTS - 1}\\n`), 30_000);
      const seen = watch.stdout
        .split("PUT\nn\n")
        .slice(2)
        .map((text) => text.trim());
      expect(seen).toEqual([...new Set(seen)]);
      expect(seen.filter((value) => acknowledged.includes(value))).toEqual(acknowledged);
    }
    const renewed = (): number => keeping.stdout.split("\n").length;
    const before = renewed();
    // Both wait in vain for the dead one until their time is up.
    const [health, hashes] = await Promise.all([
      ctl("endpoint", "health"),
      ctl("endpoint", "hashkv"),
      eventually("the lease is renewed by another member", () => renewed() > before + 1, 30_000),
    ]);
    expect(health.status).toBe(1);
    expect(hashes.stdout.toString().split("\n").length).toBe(3);
  }, 300_000);
});
