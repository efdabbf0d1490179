/**
 * The same script by etcd's tool and by ours. What etcdctl 3.7.5 said to etcd 3.7.5 is kept in
 * test/golden/ctl (recorded by UPDATE=1 with HOLDFAST_ORACLE_ETCD and HOLDFAST_ORACLE_ETCDCTL
 * naming the programs); everywhere, our tool must say the same to our server. With the programs at
 * hand, their answers are checked again, and ours to their server.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { silentLogger } from "../../../../src/base/logger.ts";
import { startEtcd } from "../../../../src/embed/start-etcd.ts";
import { memberIdOf } from "../../../../src/server/config/ids.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING, OracleEtcd } from "../../../support/oracle-etcd.ts";
import { type Answer, answersOf, corrected, ourTool, programTool, type ToolRun } from "./answers.ts";

const ORACLE_CTL = process.env.HOLDFAST_ORACLE_ETCDCTL;
const CTL_MISSING = "HOLDFAST_ORACLE_ETCDCTL does not name an etcdctl binary";
const GOLDEN = new URL("../../../golden/ctl/answers.jsonl", import.meta.url);
/** What Debian's package etcd-client, of a version of its own, says to etcd 3.7.5. */
const DEBIAN_GOLDEN = new URL("../../../golden/ctl/debian-answers.jsonl", import.meta.url);
const DEBIAN_VERSION = "3.4.23";
const VERSIONS = process.env.HOLDFAST_ETCD_VERSIONS;
const DEBIAN_CTL = VERSIONS === undefined ? "etcdctl" : join(VERSIONS, "3.4", "etcdctl");
const DEBIAN_MISSING = `${DEBIAN_CTL} is missing, or its version is not ${DEBIAN_VERSION}`;
const DEADLINE_MS = 900_000;

function recorded(golden = GOLDEN): Answer[] {
  const lines = readFileSync(golden, "utf8").trimEnd().split("\n");
  return lines.map((line) => JSON.parse(line) as Answer);
}

function record(golden: URL, answers: readonly Answer[]): void {
  if (process.env.UPDATE === "1") writeFileSync(golden, answers.map((answer) => `${JSON.stringify(answer)}\n`).join(""));
}

function hasDebianTool(): boolean {
  const { status, stdout } = spawnSync(DEBIAN_CTL, ["version"], { encoding: "utf8" });
  return status === 0 && stdout.startsWith(`etcdctl version: ${DEBIAN_VERSION}\n`);
}

/**
 * One peer URL in sixteen gives a member ID with a leading zero, which narrows the tables. The
 * recordings have the usual width, so this makes every run cover both.
 */
async function portsOfShortId(): Promise<number> {
  for (;;) {
    const port = await freePorts(2);
    if (memberIdOf([`http://127.0.0.1:${port + 1}`], "etcd-cluster").toString(16).length < 16) return port;
  }
}

/** The answers of one tool to a fresh member of ours. */
async function answersOfOurServer(run: ToolRun): Promise<Answer[]> {
  const port = await portsOfShortId();
  const url = `http://127.0.0.1:${port}`;
  const peer = `http://127.0.0.1:${port + 1}`;
  const server = await startEtcd({
    name: "oracle",
    inMemory: true,
    listenClientUrls: url,
    advertiseClientUrls: url,
    listenPeerUrls: peer,
    initialAdvertisePeerUrls: peer,
    initialCluster: `oracle=${peer}`,
    logger: silentLogger,
  });
  try {
    await server.ready;
    return await answersOf(run, port);
  } finally {
    await server.close();
  }
}

const theirs = programTool(ORACLE_CTL ?? "");

describe("holdfastctl", () => {
  it(
    "prints against holdfast what etcdctl prints against etcd",
    async () => expect(await answersOfOurServer(ourTool)).toEqual(corrected(recorded())),
    DEADLINE_MS,
  );

  it(
    "prints the same as etcdctl against etcd",
    async (context) => {
      if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
      const port = await freePorts(2);
      const etcd = await OracleEtcd.start(port);
      try {
        expect(await answersOf(ourTool, port)).toEqual(recorded());
      } finally {
        await etcd.stop();
      }
    },
    DEADLINE_MS,
  );

  it(
    "is compared with recordings that match the real etcdctl",
    async (context) => {
      if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
      if (ORACLE_CTL === undefined) return context.skip(CTL_MISSING);
      const port = await freePorts(2);
      const etcd = await OracleEtcd.start(port);
      try {
        const answers = await answersOf(theirs, port);
        record(GOLDEN, answers);
        expect(answers).toEqual(recorded());
      } finally {
        await etcd.stop();
      }
    },
    DEADLINE_MS,
  );

  it(
    "Debian's etcdctl prints the same against holdfast and etcd",
    async (context) => {
      if (!hasDebianTool()) return context.skip(DEBIAN_MISSING);
      if (ORACLE_ETCD !== undefined) {
        const port = await freePorts(2);
        const etcd = await OracleEtcd.start(port);
        try {
          const answers = await answersOf(programTool(DEBIAN_CTL), port);
          record(DEBIAN_GOLDEN, answers);
          expect(answers).toEqual(recorded(DEBIAN_GOLDEN));
        } finally {
          await etcd.stop();
        }
      }
      expect(await answersOfOurServer(programTool(DEBIAN_CTL))).toEqual(corrected(recorded(DEBIAN_GOLDEN)));
    },
    DEADLINE_MS,
  );
});
