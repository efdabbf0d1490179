/** Profiles over HTTP, as `go tool pprof` asks for them. Headers, statuses and texts are those of etcd. */
import { execFile, spawnSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { readProfile } from "../../../support/read-profile.ts";
import { ask, eventually, RawClient, type TestApp, testApp } from "./support.ts";

const run = promisify(execFile);
const THIS_FILE = fileURLToPath(import.meta.url);
const PROFILE = "/debug/pprof/profile";

/** Keeps the processor busy under a name that a profile can show, until `done`. */
async function busyWith(done: Promise<unknown>): Promise<void> {
  let over = false;
  const stop = done.finally(() => {
    over = true;
  });
  while (!over) {
    countPrimes(20_000);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await stop;
}

function countPrimes(below: number): number {
  let count = 0;
  next: for (let n = 2; n < below; n += 1) {
    for (let by = 2; by * by <= n; by += 1) if (n % by === 0) continue next;
    count += 1;
  }
  return count;
}

/** Keeps its latest 400 arrays. It never pauses, because the profile can begin at any time. */
async function allocateUntil(done: Promise<unknown>): Promise<number> {
  const kept: number[][] = [];
  let over = false;
  const stop = done.finally(() => {
    over = true;
  });
  while (!over) {
    kept.push(allocateKept());
    if (kept.length > 400) kept.shift();
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  await stop;
  return kept.length;
}

function allocateKept(): number[] {
  return new Array<number>(20_000).fill(1.5);
}

/** Small functions may have become part of their callers. */
function isOurs(place: string | undefined): boolean {
  return (
    place !== undefined &&
    /^profiling\.test\.(countPrimes|busyWith|allocateKept|allocateUntil) /.test(place) &&
    place.includes(` ${THIS_FILE}:`)
  );
}

async function fetchProfile(port: number, path: string): Promise<Uint8Array> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`);
  expect(response.status).toBe(200);
  return new Uint8Array(await response.arrayBuffer());
}

let app: TestApp;
beforeAll(async () => {
  app = await testApp({ enableProfiling: true });
});
afterAll(() => app[Symbol.asyncDispose]());

describe("pages", () => {
  it("lead from the index to every profile", async () => {
    const index = await ask(app.port, { method: "GET", path: "/debug/pprof/" });
    expect([index.status, index.headers["content-type"], index.headers["x-content-type-options"]]).toEqual([
      200,
      "text/html; charset=utf-8",
      "nosniff",
    ]);
    const names = Array.from(index.text.matchAll(/href="(\w+)\?debug=1"/g), ([, name]) => name);
    expect(names).toEqual(["allocs", "block", "cmdline", "goroutine", "heap", "mutex", "profile", "symbol", "threadcreate", "trace"]);
    const redirect = await ask(app.port, { method: "GET", path: "/debug/pprof?a=b" });
    expect([redirect.status, redirect.headers.location]).toEqual([307, "/debug/pprof/?a=b"]);
  });

  it.each([
    ["nope", 404, "Unknown profile\n"],
    ["heap/", 404, "Unknown profile\n"],
    ["constructor", 404, "Unknown profile\n"],
    ["heap?seconds=x", 400, 'invalid value for "seconds" - must be a positive integer\n'],
    ["block?seconds=-3", 400, 'invalid value for "seconds" - must be a positive integer\n'],
    ["heap?debug=1&seconds=1", 400, "seconds and debug params are incompatible\n"],
    ["profile?seconds=601", 400, "a profile takes at most 600 seconds\n"],
    ["trace?seconds=1", 501, "Could not enable tracing: execution traces exist only in Go; take a CPU profile instead\n"],
  ])("%s is rejected with %i", async (page, status, text) => {
    const answer = await ask(app.port, { method: "GET", path: `/debug/pprof/${page}` });
    expect([answer.status, answer.text]).toEqual([status, text]);
    expect(answer.headers).toMatchObject({
      "content-type": "text/plain; charset=utf-8",
      "x-content-type-options": "nosniff",
      "x-go-pprof": "1",
    });
  });

  it("cmdline returns the command line, and symbol reports no symbols", async () => {
    expect((await ask(app.port, { method: "GET", path: "/debug/pprof/cmdline" })).text).toBe(process.argv.join("\0"));
    expect((await ask(app.port, { path: "/debug/pprof/symbol", body: "0x1+0x2" })).text).toBe("num_symbols: 0\n");
  });

  it.each(["block", "mutex", "threadcreate"])("%s is a valid empty profile", async (name) => {
    const answer = await ask(app.port, { method: "GET", path: `/debug/pprof/${name}` });
    expect(answer.headers).toMatchObject({
      "content-type": "application/octet-stream",
      "content-disposition": `attachment; filename="${name}"`,
      "x-content-type-options": "nosniff",
    });
    expect(readProfile(await fetchProfile(app.port, `/debug/pprof/${name}`))).toMatchObject({ types: [`${name}/count`], samples: [] });
    expect((await ask(app.port, { method: "GET", path: `/debug/pprof/${name}?debug=1` })).text).toBe(`${name} profile: total 0\n`);
  });

  it("goroutine counts what the event loop waits for", async () => {
    const { types, samples } = readProfile(await fetchProfile(app.port, "/debug/pprof/goroutine"));
    expect(types).toEqual(["goroutine/count"]);
    expect(samples.find(({ stack }) => stack[0]?.startsWith("TCPServerWrap "))?.values[0]).toBeGreaterThanOrEqual(1);
    const { text } = await ask(app.port, { method: "GET", path: "/debug/pprof/goroutine?debug=2" });
    expect(text).toMatch(/^goroutine profile: total \d+\n(\d+ @ 0x\d+\n#\t0x\d+\t\w+\n\n)+/);
  });

  it("do not exist unless enabled", async () => {
    await using plain = await testApp();
    expect((await ask(plain.port, { method: "GET", path: "/debug/pprof" })).status).toBe(404);
    expect((await ask(plain.port, { method: "GET", path: PROFILE })).status).toBe(404);
  });
});

describe("a CPU profile", () => {
  it("has functions, files, lines and times", async () => {
    const began = Date.now();
    // A busy machine may leave this process few samples a second: as many profiles as show three lines.
    let profile: ReturnType<typeof readProfile>;
    let ours: number[];
    do {
      const profiling = fetchProfile(app.port, `${PROFILE}?seconds=1`);
      await busyWith(profiling);
      profile = readProfile(await profiling);
      ours = profile.samples.flatMap(({ stack }) => (isOurs(stack[0]) ? [Number(stack[0]?.split(":").at(-1))] : []));
      // The innermost place has the line that ran, not that of its function.
    } while (new Set(ours).size <= 2);
    const { types, samples, timeMs, durationMs } = profile;
    expect(types).toEqual(["samples/count", "cpu/nanoseconds"]);
    expect(timeMs).toBeGreaterThanOrEqual(began - 1);
    expect(durationMs).toBeGreaterThanOrEqual(999);
    const nanoseconds = samples.reduce((sum, { values }) => sum + (values[1] ?? 0), 0);
    expect(nanoseconds).toBeGreaterThan(0);
    expect(nanoseconds).toBeLessThanOrEqual(durationMs * 1e6 * 1.5);
    expect(samples.flatMap(({ stack }) => stack).filter((place) => place.startsWith("(idle)") || place.startsWith("(root)"))).toEqual([]);
  });

  it("is the only one at a time, and ends when its client hangs up", async () => {
    await using first = new RawClient(app.port);
    first.request(`GET ${PROFILE}?seconds=600`);
    let second = await ask(app.port, { method: "GET", path: `${PROFILE}?seconds=1` });
    // The first may not have begun yet.
    while (second.status === 200) second = await ask(app.port, { method: "GET", path: `${PROFILE}?seconds=1` });
    expect([second.status, second.text]).toEqual([500, "Could not enable profile profiling: another profile is being recorded\n"]);
    expect((await ask(app.port, { method: "GET", path: "/debug/pprof/heap" })).status).toBe(500);
    first.socket.destroy();
    let status = 500;
    while (status === 500) status = (await ask(app.port, { method: "GET", path: "/debug/pprof/allocs?seconds=1" })).status;
    expect(status).toBe(200);
  });

  it("does not block the server's shutdown", async () => {
    const stopping = await testApp({ enableProfiling: true });
    await using client = new RawClient(stopping.port);
    client.request(`GET ${PROFILE}?seconds=600`);
    await eventually(() => stopping.app.connections === 1);
    await stopping[Symbol.asyncDispose]();
    await client.untilClosed();
    expect(client.text).toBe("");
  });
});

describe("a heap profile", () => {
  it.each([
    ["heap", "inuse_space/bytes"],
    ["allocs", "alloc_space/bytes"],
  ])("%s has %s by function", async (name, type) => {
    const profiling = fetchProfile(app.port, `/debug/pprof/${name}?seconds=1`);
    expect(await allocateUntil(profiling)).toBeGreaterThan(0);
    const { types, samples } = readProfile(await profiling);
    expect(types).toEqual([type]);
    const ours = samples.filter(({ stack }) => isOurs(stack[0]));
    expect(ours.reduce((sum, { values }) => sum + (values[0] ?? 0), 0)).toBeGreaterThan(1_000_000);
  });

  it("a profile without a duration shows the current memory use by kind", async () => {
    const { samples } = readProfile(await fetchProfile(app.port, "/debug/pprof/heap"));
    const total = samples.reduce((sum, { values }) => sum + (values[0] ?? 0), 0);
    expect(total).toBeGreaterThan(process.memoryUsage().heapUsed / 4);
    expect(samples.map(({ stack }) => stack[0])).toContain("(array buffers) :0");
  });
});

describe("go tool pprof", () => {
  // The tool may have to be built first.
  it("reads them", { timeout: 300_000 }, async (context) => {
    if (spawnSync("go", ["version"]).status !== 0) return context.skip("there is no Go here");
    const directory = await mkdtemp(join(tmpdir(), "holdfast-pprof-"));
    const pprof = async (...words: string[]): Promise<string> => {
      const { stdout, stderr } = await run("go", ["tool", "pprof", ...words], { env: { ...process.env, PPROF_TMPDIR: directory } });
      return `${stdout}\n${stderr}`;
    };
    try {
      const url = `http://127.0.0.1:${app.port}/debug/pprof`;
      const cpu = pprof("-top", `${url}/profile?seconds=1`);
      await busyWith(cpu);
      expect(await cpu).toMatch(/Type: cpu\n(.*\n)*Duration: \d(.*\n)*.*% +profiling\.test\.(countPrimes|busyWith)\n/);
      const heap = pprof("-top", "-nodecount=100", `${url}/heap`);
      await allocateUntil(heap);
      expect(await heap).toMatch(/Type: inuse_space\n(.*\n)*.*% +profiling\.test\.allocate(Kept|Until)\n/);
      for (const name of ["allocs", "goroutine", "block", "mutex", "threadcreate"])
        expect(await pprof("-raw", `${url}/${name}`)).toContain("Samples:");
      expect(await pprof("-top", `${url}/goroutine?debug=1`)).toContain("Type: goroutine");
      await expect(pprof("-top", `${url}/nope`)).rejects.toThrow(/Unknown profile/);
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
  });
});
