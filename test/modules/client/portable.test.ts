import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Plugin } from "esbuild";
import { describe, expect, it } from "vitest";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { bundle } from "../../support/faulty-code.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const run = promisify(execFile);

const NODE_BYTES = "src/base/bytes/platform.ts";
const BROWSER_BYTES = "src/base/bytes/platform-browser.ts";

/** Does for the sources what the condition `#bytes` does in the package. */
const browserBytes: Plugin = {
  name: "browser-bytes",
  setup: ({ onResolve }) => onResolve({ filter: /^\.\/platform\.ts$/ }, () => ({ path: join(ROOT, BROWSER_BYTES) })),
};

/** Files of this package that importing `path` loads. */
function reachable(path: string, bytes = NODE_BYTES, found = new Set<string>()): Set<string> {
  if (path === NODE_BYTES && bytes !== path) return reachable(bytes, bytes, found);
  if (found.has(path)) return found;
  found.add(path);
  const text = readFileSync(join(ROOT, path), "utf8").replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, "");
  for (const [, clause = "", target = ""] of text.matchAll(/^(?:import|export)\b([^;"'`=()]*?)\bfrom\s+"([^"]+)"/gm)) {
    if (/^\s*type\b/.test(clause)) continue;
    if (target.startsWith(".")) reachable(posix.join(dirname(path), target), bytes, found);
    else found.add(target);
  }
  return found;
}

describe("the client without Node", () => {
  it("imports nothing of Node, no package but those for bytes and cron, and nothing of the server", () => {
    for (const entry of ["src/client/index.ts", "src/client/concurrency/index.ts"]) {
      const files = [...reachable(entry, BROWSER_BYTES)];
      expect(files.length).toBeGreaterThan(30);
      const packages = entry.includes("concurrency") ? ["uint8array-extras", "croner"] : ["uint8array-extras"];
      expect(files.filter((file) => !/^src\/(client|api|base|layouts)\//.test(file))).toEqual(packages);
      const own = files.filter((file) => file.startsWith("src/client/"));
      expect(
        own.filter((file) =>
          /\bBuffer\.[a-z]|\bprocess\.(?!ts")[a-z]|\bsetImmediate\b|\.unref\(/.test(readFileSync(join(ROOT, file), "utf8")),
        ),
      ).toEqual([]);
    }
  });

  it("the server loads optional modules only on demand", () => {
    const member = reachable("src/embed/start-etcd.ts");
    expect(member).toContain("src/raft/raft.ts");
    // The store on a disk, the HTTP side, metrics for others, peers' frames, configuration files,
    // tokens and passwords are loaded when they are used.
    expect([...member].filter((file) => !file.startsWith("src/") && !file.startsWith("node:"))).toEqual([]);
    // And the member itself when the first one starts.
    expect([...reachable("src/index.ts")]).not.toContain("src/raft/raft.ts");
    // Over gRPC nothing of the server comes along either.
    expect(
      [...reachable("src/client/grpc/index.ts")].filter(
        (file) => !/^(src\/(client|api|base|layouts|net\/grpc-client|net\/tls\/(?!acceptor|identity))\/?|node:)/.test(file),
      ),
    ).toEqual([]);
  });

  it("works where neither Buffer nor process is there", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    await using program = await bundle([], ["test/modules/client/portable-child.ts"], [browserBytes]);
    const { stdout } = await run(process.execPath, [...program.paths, etcd.endpoints[0] as string], { timeout: 60_000 });
    expect(JSON.parse(stdout)).toEqual({
      text: "ü €",
      bytes: [0, 255, 128, 10],
      isBuffer: false,
      events: ["p/ä", "p/bytes", "p/t"],
      size: 4,
      locked: true,
      counted: "1",
    });
  }, 90_000);
});
