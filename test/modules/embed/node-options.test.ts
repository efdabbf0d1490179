/** Members in processes that Node has started with unusual options. */
import { execFile, spawnSync } from "node:child_process";
import { mkdtempDisposableSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, it } from "vitest";
import { prepareBuild } from "../../support/built.ts";
import { onSmallMachine } from "../../support/small-machine.ts";

const source = (path: string): string => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url));

async function outputOf([file, ...words]: readonly string[], script: string): Promise<string> {
  return (await promisify(execFile)(file as string, [...words, "-e", script], { env: { PATH: process.env.PATH } })).stdout.trim();
}

describe("the heap's room for data is V8's limit without the young generation", { timeout: 60_000 }, () => {
  // V8 cuts the minimum to its maximum, so the young generation has its full size from the start.
  const node = [process.execPath, "--min-semi-space-size=512"] as const;
  const measure = `import(${source("base/system/heap-size.ts")}).then(({ heapBytes }) => {
    const v8 = require("node:v8");
    const young = v8.getHeapSpaceStatistics().find((space) => space.space_name === "new_space");
    const semiSpaceMiB = Math.round((young.space_used_size + young.space_available_size) / 2 ** 20);
    console.log((v8.getHeapStatistics().heap_size_limit - heapBytes()) / 2 ** 20 - 3 * semiSpaceMiB);
  })`;

  it.each([
    "--max-semi-space-size=20",
    "--max-old-space-size=100",
    "--max-old-space-size-percentage=5 --max-old-space-size=100",
    "--max-heap-size=60",
    "--max-heap-size=300",
    "--max-heap-size=2000",
    "--max-heap-size=200 --max-semi-space-size=16",
  ])("with %s", async (options) => {
    expect(await outputOf([...node, ...options.split(" ")], measure)).toBe("0");
  });

  it.each([{}, { maxOldGenerationSizeMb: 100, maxYoungGenerationSizeMb: 20 }])("in a thread with the limits %j", async (resourceLimits) => {
    const script = `new (require("node:worker_threads").Worker)(${JSON.stringify(measure)}, ${JSON.stringify({ eval: true, resourceLimits })})`;
    expect(await outputOf(node, script)).toBe("0");
  });

  it.for([128, 700, 3000, 20_000])("on a machine with %i MiB", async (mebibytes, { skip }) => {
    skip(spawnSync("unshare", ["--map-root-user", "--mount", "true"]).status !== 0, "needs a mount namespace");
    expect(await outputOf(onSmallMachine({ name: "holdfast", command: node }, mebibytes).command, measure)).toBe("0");
  });
});

describe("a start", { timeout: 60_000 }, () => {
  // A thread runs the built code.
  beforeAll(prepareBuild, 120_000);
  const NO_CODE = "--disallow-code-generation-from-strings";
  const PERMISSION = "--permission --allow-fs-read=* --allow-fs-write=* --allow-addons --allow-net";
  const NO_PORTS = "listenClientUrls: [], listenPeerUrls: []";

  async function start(flags: string, call: string): Promise<string> {
    using directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-options-"));
    const script = `const dataDir = ${JSON.stringify(directory.path)};
      import(${source("index.ts")}).then(async (holdfast) => {
        const member = await holdfast.${call};
        await member.client.put("key", "value");
        await member.close();
      }).then(() => console.log("works"), (error) => console.log(error.reason, error.message));`;
    const output = await outputOf([process.execPath, ...flags.split(" ")], script);
    expect(readdirSync(directory.path)).toEqual([]);
    return output;
  }

  it.each([
    [NO_CODE, `startEtcd({ ${NO_PORTS}, dataDir, listenClientUrls: "http://127.0.0.1:0" })`],
    [NO_CODE, `startEtcd({ ${NO_PORTS}, dataDir, listenMetricsUrls: "http://127.0.0.1:0", thread: true })`],
    [NO_CODE, "joinCluster({ dataDir })"],
    [PERMISSION, `startEtcd({ ${NO_PORTS}, dataDir })`],
    [PERMISSION, "joinCluster({ dataDir })"],
  ])("under %s is rejected before it writes a file: %s", async (flags, call) => {
    expect(await start(flags, call)).toMatch(new RegExp(`^unsupported-runtime .* without ${flags.split(" ")[0]}$`));
  });

  it.each([NO_CODE, PERMISSION])("under %s works in memory without ports", async (flags) => {
    expect(await start(flags, `startEtcd({ ${NO_PORTS}, inMemory: true })`)).toBe("works");
  });
});
