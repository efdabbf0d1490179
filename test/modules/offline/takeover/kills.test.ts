/**
 * The process, or the machine, dies at every change of the disk while the data of an etcd is taken
 * over. Afterwards either program must be able to go on with everything: etcd in place or from the
 * files that were kept, holdfast wherever it is started again.
 */
import { expect, test } from "vitest";
import { takeOver } from "../../../../src/add-ons/offline/takeover/take-over.ts";
import { equalBytes, utf8Bytes } from "../../../../src/base/bytes/bytes.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { seededRandom } from "../../../../src/base/random.ts";
import { systemClock } from "../../../../src/base/system/clock.ts";
import type { Backend } from "../../../../src/storage/backend/index.ts";
import { Wal, type WalContents } from "../../../../src/storage/wal/index.ts";
import { Image } from "../../../chaos/sweep/machine.ts";
import { STRIDE } from "../../../support/amounts.ts";
import { altered, recorded, VERSIONS } from "./support.ts";

/** All points take minutes. */
const TEST_MS = 600_000;
const DATA = "/data";
const SNAP = `${DATA}/member/snap`;

/** A machine on which an etcd has stopped. */
async function machineWith(version: string, log: string): Promise<{ readonly image: Image; readonly files: Files }> {
  const image = new Image();
  const files = new Map<string, Uint8Array>();
  for (const directory of [SNAP, log]) await image.disk.makeDirectory(directory);
  for (const { path, bytes, begin } of recorded(version).files) {
    const location = path.startsWith("member/wal/") ? `${log}/${path.slice("member/wal/".length)}` : `${DATA}/${path}`;
    const file = await image.disk.open(location, { create: true });
    const whole = new Uint8Array(bytes);
    whole.set(begin);
    await file.write(0, path.endsWith("/db") ? await altered(whole, () => undefined) : whole);
    await file.close();
    files.set(location, image.disk.peek(location));
  }
  // Everything that is there is durable.
  image.crash("kill", seededRandom(1));
  for (const path of files.keys()) await (await image.disk.open(path)).sync();
  for (const directory of ["/", DATA, `${DATA}/member`, SNAP, log]) await image.disk.syncDirectory(directory);
  return { image, files };
}

type Files = ReadonlyMap<string, Uint8Array>;

function isSame({ disk }: Image, path: string, content: Uint8Array): boolean {
  return equalBytes(disk.peek(path), content);
}

function takeOverOn(image: Image, log: string): Promise<void> {
  return takeOver({
    dataDirectory: DATA,
    walDirectory: log,
    limits: { walSegmentBytes: 16_384 },
    disk: image.disk,
    clock: systemClock(),
    logger: silentLogger,
    defer: setImmediate,
    signal: new AbortController().signal,
    openBackend: (directory) => image.stores.open(image.disk, directory, () => undefined),
    lockDirectories: async () => ({ confirm: () => undefined, close: async () => undefined }),
    lockLogFile: async () => ({ close: async () => undefined }),
  });
}

/** What holdfast would start with. */
async function memberOf(image: Image, log: string): Promise<{ readonly log: WalContents; readonly rows: number; readonly store: string }> {
  const backend: Backend = await image.stores.open(image.disk, `${SNAP}/db`, () => undefined);
  const rows = backend.iterate({ gte: new Uint8Array(0) });
  const all = await rows.next(100_000);
  await rows.close();
  await backend.close();
  return {
    log: await Wal.read({ disk: image.disk, directory: log }),
    rows: all.length,
    store: all.map((row) => row.map((part) => Buffer.from(part).toString("base64")).join()).join("\n"),
  };
}

/** What an etcd that is started now would do. */
function etcdOn(image: Image, files: Files, log: string): "continues" | "rejects" | "forgets" {
  const present = new Set(image.disk.filesBelow(""));
  if ([...files].every(([path, content]) => present.has(path) && isSame(image, path, content))) return "continues";
  const database = present.has(`${SNAP}/db`) ? image.disk.peek(`${SNAP}/db`) : undefined;
  const segments = [...present].filter((path) => path.startsWith(log) && path.slice(log.length + 1).match(/^[^/]+\.wal$/));
  const isForeign = segments.some((path) => equalBytes(image.disk.peek(path).subarray(0, 3), utf8Bytes("HFW")));
  // A file that is no database, a directory in its place, or a log that is not its own.
  const isDatabase = database !== undefined && Buffer.from(database.subarray(16, 20)).toString("hex") === "edda0ced";
  return isForeign || (database !== undefined && !isDatabase) ? "rejects" : "forgets";
}

/** Everything that etcd had is in one directory that can be given to it. */
function isKept(image: Image, files: Files, log: string): boolean {
  const present = image.disk.filesBelow("");
  return [...files].every(([path, content]) => {
    const name = path.startsWith(log) && log !== `${DATA}/member/wal` ? path.slice(log.length) : path.slice(DATA.length);
    return present.some((one) => /\/etcd-1\//.test(one) && one.endsWith(`/etcd-1${name}`) && isSame(image, one, content));
  });
}

test.each([`${DATA}/member/wal`, "/log"])(
  "a takeover survives a crash at any step, with the log in %s",
  { timeout: TEST_MS },
  async (log) => {
    const { image, files } = await machineWith(VERSIONS.at(-1) as string, log);
    const whole = image.clone();
    const before = whole.disk.events;
    await takeOverOn(whole, log);
    const changes = whole.disk.events - before;
    const expected = await memberOf(whole, log);
    expect(expected.log.entries.length).toBeGreaterThan(10);
    expect(isKept(whole, files, log)).toBe(true);

    const seen = { continues: 0, rejects: 0, forgets: 0 };
    for (let at = 1; at <= changes + 1; at += STRIDE) {
      for (const how of ["kill", "power-loss"] as const) {
        const what = `${how} at change ${at} of ${changes}`;
        const one = image.clone();
        one.disk.dieAt(one.disk.events + at);
        await takeOverOn(one, log).catch(() => undefined);
        one.crash(how, seededRandom(at));
        const etcd = etcdOn(one, files, log);
        seen[etcd] += 1;
        expect(etcd, what).not.toBe("forgets");
        if (etcd === "rejects") expect(isKept(one, files, log), what).toBe(true);
        await takeOverOn(one, log);
        expect(await memberOf(one, log), what).toEqual(expected);
        expect(isKept(one, files, log), what).toBe(true);
        expect(
          one.disk.filesBelow("").filter((path) => path.includes("taking-over")),
          what,
        ).toEqual([]);
      }
    }
    expect(seen.continues).toBeGreaterThan(0);
    expect(seen.rejects).toBeGreaterThan(0);
  },
);
