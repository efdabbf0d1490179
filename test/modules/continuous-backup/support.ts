/** Members that back up, the tools that read their backup, and states to compare. */
import { createHash } from "node:crypto";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { backupHashKv } from "../../../src/add-ons/offline/index.ts";
import * as api from "../../../src/api/index.ts";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { utlTool } from "../../../src/cli/utl/tool.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { parseRevisionKey } from "../../../src/mvcc/index.ts";
import { BoltFile } from "../../../src/storage/etcd-compat/bolt/index.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { sourceOf } from "../cli/utl/support.ts";

export interface Outcome {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs `holdfastutl` in this process. */
export async function utl(...words: readonly string[]): Promise<Outcome> {
  const { io, stdout, stderr } = recordingIo();
  const status = await runTool(utlTool, words, io, io);
  return { status, stdout: stdout().toString(), stderr: stderr() };
}

export function backup(...words: readonly string[]): Promise<Outcome> {
  return utl("backup", ...words);
}

/** Runs the command at the end of a member's reason to wait. Its words have no spaces. */
export function runPrinted(reason: string, ...more: readonly string[]): Promise<Outcome> {
  const words = reason.slice(reason.lastIndexOf("holdfastutl ")).split(" ");
  return utl(...words.slice(1).map((word) => word.replace(/^'(.*)'$/, "$1")), ...more);
}

export interface ListedRange {
  readonly timeline: string;
  readonly fromRevision: number;
  readonly toRevision: number;
}

export async function rangesOf(url: string): Promise<ListedRange[]> {
  const { stdout, stderr, status } = await backup("list", url, "-w", "json");
  if (status !== 0) throw new Error(stderr);
  return (JSON.parse(stdout) as { ranges: ListedRange[] }).ranges;
}

export async function timelinesOf(url: string): Promise<{ readonly timeline: string; readonly state: string }[]> {
  return JSON.parse((await backup("list", url, "-w", "json")).stdout).timelines;
}

/** The keys of one revision, and their HashKV. */
export interface KeyState {
  readonly revision: number;
  readonly compactRevision: number;
  readonly hash: number;
  /** A digest of all key-values with their revisions, versions and leases. */
  readonly contents: string;
}

export function digestOf(kvs: readonly api.KeyValue[]): string {
  const digest = createHash("sha256");
  for (const kv of kvs.toSorted((a, b) => Buffer.compare(a.key, b.key))) digest.update(api.KeyValue.encode(kv));
  return `${kvs.length} keys, ${digest.digest("hex")}`;
}

export async function stateOfMember({ services }: EtcdServer): Promise<KeyState> {
  const { hash, hashRevision: revision, compactRevision } = await services.maintenance.hashKv(api.HashKVRequest.create(), {});
  const all = await services.kv.range(api.RangeRequest.create({ key: new Uint8Array(1), rangeEnd: new Uint8Array(1), revision }), {});
  return { revision, compactRevision, hash, contents: digestOf(api.RangeResponse.decode(api.RangeResponse.encode(all)).kvs) };
}

export async function stateOfFile(path: string): Promise<KeyState> {
  const source = sourceOf(new Uint8Array(readFileSync(path)));
  const live = new Map<string, api.KeyValue>();
  for await (const { keys, values } of (await BoltFile.open(source)).leaves("key")) {
    for (const [at, value] of values.entries()) {
      const kv = api.KeyValue.decode(value.slice());
      const name = Buffer.from(kv.key).toString("latin1");
      if (value.length === 0 || parseRevisionKey(keys[at] as Uint8Array)?.tombstone === true) live.delete(name);
      else live.set(name, kv);
    }
  }
  const { hash, hashRevision: revision, compactRevision } = await backupHashKv(source, 0);
  return { revision, compactRevision, hash, contents: digestOf([...live.values()]) };
}

/** Waits until everything that the member has applied can be restored. */
export async function archived({ server }: EtcdServer): Promise<void> {
  await eventually(
    () =>
      server.backupStatus?.lagMs === 0 &&
      server.backupStatus.archivedRevision === server.store.revision &&
      server.backupStatus.lastSnapshotMs !== undefined,
    () => `the backup is current: ${JSON.stringify(server.backupStatus)}`,
  );
}

/** A temporary directory with a backup, and the single-node clusters of one test. */
export class Site implements AsyncDisposable {
  readonly directory: string = mkdtempSync(join(tmpdir(), "holdfast-archive-"));
  readonly bucket: string = this.path("bucket");
  readonly url: string = pathToFileURL(this.bucket).href;
  /** The members' process warnings, and their reasons to wait. */
  readonly reports: string[] = [];
  readonly #abort = new AbortController();
  readonly #members: EtcdServer[] = [];

  path(name: string): string {
    return join(this.directory, name);
  }

  /** The member has the name and the peer URL that a restore uses by default. */
  async start(dataDir: string, config: EtcdConfig = {}): Promise<EtcdServer> {
    const member = await this.launch(dataDir, config);
    await member.ready;
    return member;
  }

  /** Does not wait until the member is ready. A new directory starts empty, in the place of any other store. */
  async launch(dataDir: string, config: EtcdConfig = {}): Promise<EtcdServer> {
    const { backupUrl = this.url } = config;
    if (backupUrl.includes("://") && !existsSync(this.path(dataDir))) await utl("init", backupUrl, "--replace");
    return this.launchUninitialized(dataDir, config);
  }

  async startUninitialized(dataDir: string, config: EtcdConfig = {}): Promise<EtcdServer> {
    const member = await this.launchUninitialized(dataDir, config);
    await member.ready;
    return member;
  }

  async launchUninitialized(dataDir: string, config: EtcdConfig = {}, signal: AbortSignal = this.#abort.signal): Promise<EtcdServer> {
    const member = await startEtcd(
      {
        dataDir: this.path(dataDir),
        listenClientUrls: [],
        listenPeerUrls: [],
        heartbeatInterval: 20,
        electionTimeout: 200,
        bcryptCost: 4,
        backupUrl: this.url,
        ...config,
      },
      { signal, onWarning: (_, text) => this.reports.push(text), onWaiting: (reason) => this.reports.push(reason ?? "") },
    );
    this.#members.push(member);
    return member;
  }

  /** Starts an empty member, and cancels the start once it waits for a reason that contains `text`. */
  async reasonToWait(dataDir: string, text: string, config: EtcdConfig = {}): Promise<string> {
    const cancel = new AbortController();
    const ended = Promise.allSettled([this.launchUninitialized(dataDir, config, cancel.signal)]);
    try {
      return await this.reported(text);
    } finally {
      cancel.abort();
      await ended;
    }
  }

  /** Returns the first report that contains `text`. */
  reported(text: string): Promise<string> {
    return eventually(
      () => this.reports.find((report) => report.includes(text)),
      () => `"${text}" is among ${JSON.stringify(this.reports)}`,
    );
  }

  /** Relative to the bucket. */
  objects(): string[] {
    const paths = readdirSync(this.bucket, { recursive: true, encoding: "utf8" });
    return paths.filter((path) => /\.(changes|start|snapshot|oldest)$/.test(path)).sort();
  }

  /** Restores to a snapshot file, and reads it. */
  async restored(flags: readonly string[] = [], url: string = this.url): Promise<KeyState> {
    const { status, stderr } = await backup("restore", url, "--output", this.path("restored.db"), ...flags);
    if (status !== 0) throw new Error(stderr);
    return stateOfFile(this.path("restored.db"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#abort.abort();
    await Promise.all(this.#members.map((member) => member.close()));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

export function toRevision({ revision }: Pick<KeyState, "revision">): string[] {
  return ["--to-revision", String(revision)];
}
