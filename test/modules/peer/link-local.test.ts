import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it } from "vitest";

const SETUP = 'ip link set lo up && ip address add fe80::1/64 dev lo nodad && exec "$@"';
const IN_NAMESPACE = ["--map-root-user", "--net", "sh", "-c", SETUP, "sh"];

it.for(["http", "https"])("members and clients connect to a link-local address over %s", { timeout: 60_000 }, async (scheme, { skip }) => {
  skip(spawnSync("unshare", [...IN_NAMESPACE, "true"]).status !== 0, "needs a network namespace with IPv6, and iproute2");
  const child = [process.execPath, join(import.meta.dirname, "link-local-child.ts"), scheme];
  const { stdout } = await promisify(execFile)("unshare", [...IN_NAMESPACE, ...child], { timeout: 50_000 });
  expect(stdout).toBe("2\n3\n");
});
