/**
 * The recorded conversations with etcd, played through gRPC proxies: ours and etcd's own, each
 * before members of ours and of etcd.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { beforeAll, describe, expect, it } from "vitest";
import { IS_FULL } from "../../support/amounts.ts";
import { programOf, ROOT } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";

/** Of these, etcd's own proxy gives the answers of a member, too. */
const BOTH = ["put/basic", "range/sort-by-key", "txn/branches", "delete/single", "watch/single-key", "watch/prev-kv", "lease/grant"];
/**
 * It does not know fragments, ids of the client's choice and progress requests, or changes the
 * codes of errors.
 */
const OURS = [
  "range/serializable",
  "txn/bad-operations",
  "watch/several-on-one-stream",
  "watch/open-body",
  "watch/compacted-start",
  "lease/keep-alive",
];

describe("recorded etcd exchanges", () => {
  let program: Awaited<ReturnType<typeof programOf>>;
  beforeAll(async () => {
    program = await programOf("test/modules/proxy/member-process.ts");
  });

  async function play(proxy: string, member: string, cases: readonly string[]): Promise<string> {
    const [client, peer] = ["http://127.0.0.1:{clientPort}", "http://127.0.0.1:{peerPort}"];
    const server = [
      ...[`"${process.execPath}" "${program.path}" "${proxy}" "${member}" --data-dir {dir}`],
      ...["--listen-client-urls", client, "--advertise-client-urls", client],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "{extra}"],
    ].join(" ");
    const first = await freePorts(20);
    const words = ["--jobs", "2", "--ports", `${first}-${first + 19}`, ...cases.flatMap((name) => ["--filter", name])];
    const kit = spawn(process.execPath, [join(ROOT, "test/conformance/conformance.mjs"), "--server", server, ...words], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const [said] = await Promise.all([text(kit.stdout), once(kit, "exit")]);
    return said.trimEnd();
  }

  it("replay identically through our proxy", async () => {
    const cases = IS_FULL ? [...BOTH, ...OURS] : ["txn/branches", "watch/several-on-one-stream"];
    expect(await play("holdfast", "holdfast", cases)).toBe(`${cases.length} passed, 0 failed`);
  });

  it("replay identically through our proxy in front of etcd", async (context) => {
    if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
    expect(await play("holdfast", ORACLE_ETCD, [...BOTH, ...OURS])).toBe(`${BOTH.length + OURS.length} passed, 0 failed`);
  });

  it("replay identically through etcd's proxy in front of holdfast", async (context) => {
    if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
    expect(await play(ORACLE_ETCD, "holdfast", BOTH)).toBe(`${BOTH.length} passed, 0 failed`);
  });
}, 240_000);
