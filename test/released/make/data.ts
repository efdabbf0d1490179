/**
 * Makes the samples of stored data. What each holds is told by the released code, started on a
 * copy.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { EtcdConfig, EtcdServer } from "../../../src/index.ts";
import { ROOT_USER } from "../../support/etcd-contents.ts";
import { login } from "../json-api.ts";
import { memberConfig, restoreFlags } from "../member-config.ts";
import { type Observed, observe } from "../observe.ts";
import { type PackedFiles, packFiles, unpackFiles } from "../packed-files.ts";
import { NEWEST_RELEASE } from "../releases.ts";
import {
  type BackupHolds,
  type LogHolds,
  type RevisionTime,
  type SampleName,
  type Samples,
  type StateSample,
  sampleFile,
  sampleOf,
} from "../samples.ts";
import { makeContinuousBackup, makeRestoredTimeline } from "./continuous-backup.ts";
import { makeDeadlineLeases } from "./deadlines.ts";
import { makeStoreOfFormat3 } from "./format-3.ts";
import { makeInterruptedFounder } from "./founder.ts";
import { makeFormerMixedMember, makeTakeovers } from "./from-etcd.ts";
import { makeInSyncService } from "./in-sync.ts";
import { makeAbortedJob, makeKeyedJobs, makeOrderedJobs } from "./keyed-jobs.ts";
import { makeMemberWithLogDirectory } from "./log-directory.ts";
import { makeLoneMember } from "./lone-member.ts";
import { checkKinds } from "./record-kinds.ts";
import { makeRecoveredService } from "./recovered.ts";
import type { Released } from "./released.ts";
import { makeReplicas, makeSingleMachine } from "./replicas.ts";
import { makeMemberWithSavedFiles } from "./saved-files.ts";
import { makeSecuredMember } from "./secret.ts";
import { makeTagged } from "./tagged.ts";
import { makeTenant } from "./tenant.ts";
import { makeThreeMembers, type StreamedState, THREE } from "./three-members.ts";

const PASSWORD = "root-pw";
/** Watchers must notice that history went back. */
const BUMP = ["--bump-revision", "1000", "--mark-compacted"];

export async function makeData(released: Released, scratch: string): Promise<void> {
  const place = (name: string): string => join(scratch, name);
  mkdirSync(new URL(".", sampleFile(NEWEST_RELEASE, "lone")), { recursive: true });

  write("replicas", ...(await makeReplicas(released, place("replicas"))));
  write("single-machine", ...(await makeSingleMachine(released, place("single-machine"))));
  for (const name of ["continuous", "encrypted"] as const) {
    write(name, ...(await makeContinuousBackup(released, place(name), name === "encrypted")));
  }

  write("timelines", ...(await makeRestoredTimeline(released, place("timelines"))));
  write("secret", ...(await makeSecuredMember(released, place("secret"))));
  write("deadlines", ...(await makeDeadlineLeases(released, place("deadlines"))));
  write("recovered", ...(await makeRecoveredService(released, place("recovered"))));
  write("keyed-jobs", ...(await makeKeyedJobs(released, place("keyed-jobs"))));
  write("ordered-jobs", ...(await makeOrderedJobs(released, place("ordered-jobs"))));
  write("aborted-job", ...(await makeAbortedJob(released, place("aborted-job"))));
  write("format-3", ...(await makeStoreOfFormat3(released, place("format-3"))));
  write("tenant", ...(await makeTenant(released, place("tenant"))));
  write("tagged", ...(await makeTagged(released, place("tagged"))));
  write("in-sync", ...(await makeInSyncService(released, place("in-sync"))));

  const oldestTime = await makeMemberWithSavedFiles(released, place("indexed"));
  await makeDirectory(released, "indexed", place("indexed"), "indexed", [""], { holds: { oldestTime } });

  const { password } = ROOT_USER;
  mkdirSync(place("etcd"));
  await makeTakeovers(released, { undecided: place("takeover/undecided"), decided: place("takeover/decided"), done: place("etcd/data") });
  renameSync(place("etcd/data"), place("takeover/done"));
  await makeDirectory(released, "takeover", place("takeover"), "taken", ["done"], {
    holds: { password },
    config: (copy) => ({ dataDir: `${copy}/done` }),
  });

  await makeFormerMixedMember(released, place("mixed"));
  await makeDirectory(released, "mixed", place("mixed"), "mixed", [""], { holds: { password } });

  await makeInterruptedFounder(released, place("founder"));
  await makeDirectory(released, "founder", place("founder"), "founder", [""]);

  await makeLoneMember(released, place("lone"));
  const lone = packFiles(place("lone"));
  unpackFiles(lone, place("lone-copy"));
  const server = await started(released, "lone", place("lone-copy"));
  const data = await observeMember(server, PASSWORD);
  mkdirSync(place("backup"));
  const endpoint = (server.clientUrls[0] as string).replace("http://", "");
  // In a process of its own, for which this one must go on serving.
  await released.runBeside("etcdctl", "--endpoints", endpoint, "--user", `root:${PASSWORD}`, "snapshot", "save", place("backup/lone.db"));
  await server.close();
  write("lone", lone, { password: PASSWORD, data, logs: logsOf(released, place("lone"), [""]) });

  await makeBackups(released, place);

  const { signal, stderr } = spawnSync(
    process.execPath,
    [fileURLToPath(new URL("./torn-run.ts", import.meta.url)), released.checkout, place("torn")],
    { encoding: "utf8" },
  );
  if (signal !== "SIGKILL") throw new Error(`the log was not torn: ${stderr}`);
  await makeDirectory(released, "torn", place("torn"), "torn", [""]);

  await makeMemberWithLogDirectory(released, place("apart/data"), place("apart/wal"));
  await makeDirectory(released, "apart", place("apart"), "apart", ["wal"], {
    config: (copy) => ({ dataDir: `${copy}/data`, walDir: `${copy}/wal` }),
  });

  const state = await makeThreeMembers(released, (name) => place(`three/${name}`));
  await makeThree(released, place("three"));
  writeState(state);

  const logs = [
    place("apart/wal"),
    ...["lone", "torn", ...THREE.map((name) => `three/${name}`)].map((name) => place(`${name}/member/wal`)),
  ];
  checkKinds(
    logs,
    ["lone", "three"].flatMap((name) => Object.values(sampleOf(name as "lone", NEWEST_RELEASE).holds.logs)),
  );
}

async function makeBackups(released: Released, place: (name: string) => string): Promise<void> {
  const file = place("backup/lone.db");
  const restore = async (name: string, words: readonly string[]): Promise<Observed> => {
    released.run("etcdutl", "snapshot", "restore", file, ...restoreFlags(name, place(name)), ...words);
    unpackFiles(packFiles(place(name)), place(`${name}-copy`));
    const server = await started(released, name, place(`${name}-copy`));
    const data = await observeMember(server, PASSWORD);
    await server.close();
    return data;
  };
  const holds: BackupHolds = {
    status: JSON.parse(released.run("etcdutl", "snapshot", "status", file, "-w", "json")),
    hashKv: JSON.parse(released.run("etcdutl", "hashkv", file, "-w", "json")),
    password: PASSWORD,
    data: await restore("again", []),
  };
  write("backup", packFiles(place("backup")), holds);
  const data = await restore("restored", BUMP);
  write("restored", packFiles(place("restored")), { password: PASSWORD, data, logs: logsOf(released, place("restored"), [""]) });
}

interface DirectoryOptions {
  /** Settings for a member on that copy of the sample. */
  readonly config?: (copy: string) => EtcdConfig;
  /** Recorded in addition. */
  readonly holds?: { readonly password?: string; readonly oldestTime?: RevisionTime };
}

async function makeDirectory(
  released: Released,
  name: SampleName,
  directory: string,
  member: string,
  logs: readonly string[],
  { config, holds }: DirectoryOptions = {},
): Promise<void> {
  const packed = packFiles(directory);
  const told = logsOf(released, directory, logs);
  unpackFiles(packed, `${directory}-copy`);
  const server = await started(released, member, `${directory}-copy`, config?.(`${directory}-copy`));
  const data = await observeMember(server, holds?.password);
  await server.close();
  write(name, packed, { ...holds, data, logs: told });
}

async function makeThree(released: Released, directory: string): Promise<void> {
  const packed = packFiles(directory);
  unpackFiles(packed, `${directory}-copy`);
  const network = released.network();
  const servers = await Promise.all(
    THREE.map((name) => {
      const dataDir = join(`${directory}-copy`, name);
      return released.start(
        name,
        dataDir,
        network,
        memberConfig(
          name,
          dataDir,
          THREE.filter((other) => other !== name),
        ),
      );
    }),
  );
  await Promise.all(servers.map((server) => server.ready));
  const leader = servers.find((server) => server.isLeader) ?? (servers[0] as EtcdServer);
  const data = await observeMember(leader);
  await Promise.all(servers.map((server) => server.close()));
  write("three", packed, { data, logs: logsOf(released, directory, THREE) });
}

async function started(released: Released, name: string, dataDir: string, more: EtcdConfig = {}): Promise<EtcdServer> {
  const server = await released.start(name, dataDir, released.network(), more);
  await server.ready;
  return server;
}

async function observeMember(server: EtcdServer, password?: string): Promise<Observed> {
  const url = server.clientUrls[0] as string;
  return observe(url, password === undefined ? undefined : await login(url, "root", password));
}

function logsOf(released: Released, directory: string, below: readonly string[]): Record<string, LogHolds> {
  const inspect = (path: string): LogHolds => {
    const { directory: _, ...told } = JSON.parse(
      released.run("etcdutl", "wal", "inspect", join(directory, path), "--entries", "-w", "json"),
    );
    return told;
  };
  return Object.fromEntries(below.map((path) => [path, inspect(path)]));
}

function writeState({ message, info, bytes, holds }: StreamedState): void {
  const { metadata } = message.snapshot;
  const sample: StateSample = {
    id: info.id,
    estimatedBytes: info.sizeBytes,
    from: String(message.from),
    to: String(message.to),
    term: message.term,
    index: metadata.index,
    indexTerm: metadata.term,
    voters: metadata.confState.voters.map(String),
    learners: metadata.confState.learners.map(String),
    bytes: Buffer.from(bytes).toString("base64"),
  };
  write("state", sample, { data: holds });
}

function write(name: SampleName, sample: PackedFiles | StateSample, holds: Samples[SampleName][1]): void {
  writeFileSync(sampleFile(NEWEST_RELEASE, name), JSON.stringify(sample));
  writeFileSync(sampleFile(NEWEST_RELEASE, `${name}-holds`), JSON.stringify(holds));
}
