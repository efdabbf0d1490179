/**
 * examples/service as real processes that are killed, wiped, redeployed and scaled. The scenarios
 * are in `service-run.ts`. HOLDFAST_SERVICE names a copy of the service in another project, and
 * HOLDFAST_SERVICE_NODE the Node binary to run it with.
 */

import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { S3_ENVIRONMENT } from "../../modules/continuous-backup/s3-stub.ts";
import { SEAWEEDFS, SEAWEEDFS_MISSING, startSeaweedfs } from "../../modules/continuous-backup/seaweedfs.ts";
import { Site } from "../../modules/continuous-backup/support.ts";
import { prepareBuild, programOf, ROOT } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { holdfastutl } from "../../support/operator.ts";
import { hasNamespaces } from "./machines.ts";

const { HOLDFAST_SERVICE: SERVICE = join(ROOT, "examples/service/service.js"), HOLDFAST_SERVICE_NODE: NODE = process.execPath } =
  process.env;
const TIMEOUT_MS = 900_000;
const LOG_TAIL = 3000;

async function run(scenario: string, network: "loopback" | "named", env: NodeJS.ProcessEnv = process.env): Promise<string> {
  if (process.env.HOLDFAST_SERVICE === undefined) prepareBuild();
  const directory = mkdtempSync(join(tmpdir(), "holdfast-service-"));
  const words = [NODE, (await programOf("test/suites/examples/service-run.ts")).path, scenario, SERVICE, directory];
  const [program = "", ...rest] = network === "named" ? ["unshare", "-rnm", ...words] : [...words, String(await freePorts(10))];
  try {
    const place = env.BACKUP_URL ?? `--data-dir=${join(directory, "data-0")}`;
    if (scenario !== "workers") await holdfastutl(["init", place], { env });
    return (await promisify(execFile)(program, rest, { env, timeout: TIMEOUT_MS - 30_000 })).stdout;
  } catch (error) {
    const logs = readdirSync(directory).filter((name) => name.endsWith(".log"));
    const tails = logs.map(
      (name) =>
        `--- ${name}\n${readFileSync(join(directory, name), "utf8")
          .replace(/^.*"(reqId|mail)".*\n/gm, "")
          .slice(-LOG_TAIL)}`,
    );
    throw new Error([(error as { stdout?: string }).stdout, String(error), ...tails].join("\n"));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

it("the service has fewer than 100 lines", () => {
  expect(readFileSync(SERVICE, "utf8").split("\n").length).toBeLessThan(100);
});

describe("the service loses no job and commits none twice", { concurrent: true, timeout: TIMEOUT_MS }, () => {
  it("with a list of peers that are killed, wiped, redeployed and scaled", async () => {
    expect(await run("peers", hasNamespaces() ? "named" : "loopback")).toContain("a removed replica returned");
  });

  it("with one DNS name and changing addresses", async (context) => {
    context.skip(!hasNamespaces(), "needs unprivileged user namespaces, ip and nsenter");
    expect(await run("dns", "named")).toContain("all restarted at new addresses");
  });

  it("when it loses all its machines and restores itself from S3", async ({ skip }) => {
    if (SEAWEEDFS === undefined) return skip(SEAWEEDFS_MISSING);
    await using site = new Site();
    await using s3 = await startSeaweedfs(SEAWEEDFS, site.path("s3"));
    const output = await run("disasters", "loopback", { ...process.env, ...S3_ENVIRONMENT, BACKUP_URL: s3.url("service") });
    expect(output).toContain("disaster 1");
    if (process.env.DISASTERS !== undefined) process.stdout.write(output);
  });

  it("as four workers of node:cluster whose host dies", async () => {
    expect(await run("workers", "loopback")).toContain("SIGTERM for the host");
  });
});
