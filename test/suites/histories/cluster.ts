/**
 * A cluster of real processes whose members, versions and data directories change over time. It
 * shares `ServerProcess` with `ProcessCluster`, whose members keep their ports, directories and
 * founders.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { ROOT_USER } from "../../support/etcd-contents.ts";
import { etcdKind, memberFlags, type ServerKind, ServerProcess } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import type { Programs, Version } from "./programs.ts";

/** Each member takes a slot of two ports. */
export const SLOTS = 6;
export const PORTS = 2 * SLOTS;
/** etcd can drop a request silently during an election. */
const REQUEST_MS = 5000;
/** With one thread and fewer collections, etcd takes less CPU time. */
const ENVIRONMENT = { ...process.env, GOMAXPROCS: "1", GOGC: "400" };
const PATIENCE_MS = 120_000;

export interface Member {
  readonly name: string;
  slot: number;
  dataDir: string;
  walDir: string | undefined;
  initialCluster: string;
  state: "new" | "existing";
  /** Replaces etcd from the next start on. */
  kind: ServerKind | undefined;
  process: ServerProcess | undefined;
  isLearner: boolean;
}

export interface ClusterOptions {
  readonly programs: Programs;
  readonly directory: string;
  readonly portBase: number;
  readonly version: Version;
  readonly snapshotCount: number;
  readonly hasWalDirs: boolean;
}

/** A process ended that was expected to serve. Retrying is pointless. */
class EndedError extends Error {}

/** Rejects if nothing listens there. */
async function knock(url: string): Promise<void> {
  const { hostname, port } = new URL(url);
  const socket = connect({ host: hostname, port: Number(port) });
  await once(socket, "connect").finally(() => socket.destroy());
}

export class AgedCluster {
  readonly options: ClusterOptions;
  version: Version;
  token = "first";
  members: Member[] = [];
  isAuthEnabled = false;
  readonly #started: ServerProcess[] = [];
  #names = 0;

  constructor(options: ClusterOptions) {
    this.options = options;
    this.version = options.version;
  }

  get voters(): Member[] {
    return this.members.filter(({ isLearner }) => !isLearner);
  }

  get initialCluster(): string {
    return this.members.map((member) => `${member.name}=${this.peerUrl(member)}`).join(",");
  }

  clientUrl({ slot }: Pick<Member, "slot">): string {
    return `http://127.0.0.1:${this.options.portBase + 2 * slot}`;
  }

  peerUrl({ slot }: Pick<Member, "slot">): string {
    return `http://127.0.0.1:${this.options.portBase + 2 * slot + 1}`;
  }

  freeSlots(): number[] {
    return Array.from({ length: SLOTS }, (_, slot) => slot).filter((slot) => !this.members.some((member) => member.slot === slot));
  }

  /** A path that nothing uses yet. */
  newPath(prefix: string): string {
    this.#names += 1;
    return join(this.options.directory, `${prefix}${this.#names}`);
  }

  /** Adds a member to this list. The caller adds it to the cluster and starts it. */
  enlist(slot: number, state: Member["state"]): Member {
    const dataDir = this.newPath("m");
    const walDir = this.options.hasWalDirs ? `${dataDir}-wal` : undefined;
    const name = `m${this.#names}`;
    const member: Member = {
      name,
      slot,
      dataDir,
      walDir,
      initialCluster: "",
      state,
      kind: undefined,
      process: undefined,
      isLearner: false,
    };
    this.members.push(member);
    member.initialCluster = this.initialCluster;
    return member;
  }

  /** Replaces the list with the founders of a new cluster. */
  found(slots: readonly number[]): void {
    this.members = [];
    for (const slot of slots) this.enlist(slot, "new");
    for (const member of this.members) member.initialCluster = this.initialCluster;
  }

  /** Does not wait for the member. holdfast gets the flags that etcd had. */
  start(member: Member, more: readonly string[] = []): void {
    const { name, dataDir, walDir, initialCluster, state, kind } = member;
    const { programs, directory, snapshotCount } = this.options;
    const spec = { name, dataDir, clientUrl: this.clientUrl(member), peerUrl: this.peerUrl(member) };
    const catchUp = { "3.4": [], "3.5": ["--experimental-snapshot-catchup-entries=5"] }[this.version as string];
    const flags = [
      ...memberFlags(spec, { token: this.token, initialCluster, state }),
      ...(walDir === undefined ? [] : ["--wal-dir", walDir]),
      ...["--heartbeat-interval=40", "--election-timeout=400", "--pre-vote=true", "--strict-reconfig-check=false", "--bcrypt-cost=4"],
      ...[`--snapshot-count=${snapshotCount}`, "--max-wals=1", ...(catchUp ?? ["--snapshot-catchup-entries=5"])],
      // A killed process loses nothing that it has written, so the files are the same without
      // fsync.
      ...(kind === undefined ? ["--unsafe-no-fsync"] : []),
      ...more,
    ];
    member.process = new ServerProcess(kind ?? etcdKind(programs.server(this.version)), flags, join(directory, `${name}.log`), ENVIRONMENT);
    this.#started.push(member.process);
  }

  /** Starts the members that are stopped, and waits for all of them. */
  async startAll(): Promise<void> {
    for (const member of this.members) if (member.process === undefined) this.start(member);
    for (const member of this.members) await this.untilServing(member);
  }

  /** For a voter this includes catching up with the leader. */
  async untilServing(member: Member): Promise<void> {
    // A learner does not authenticate clients, but it publishes its name once it has caught up.
    const isListed = async (client: EtcdClient): Promise<boolean> =>
      (await client.cluster.members()).some(({ name }) => name === member.name);
    if (member.isLearner) await this.retry(`${member.name} has joined`, isListed);
    else await this.retry(`${member.name} serves`, (client) => client.get("a"), member);
  }

  async stop(members: readonly Member[], how: "stop" | "kill"): Promise<void> {
    await Promise.all(
      members.map(async (member) => {
        const { process } = member;
        member.process = undefined;
        // A leader of etcd waits for seconds if its successor stops too.
        await (how === "kill" ? process?.kill() : process?.stop(member.kind === undefined ? 1500 : 20_000));
      }),
    );
  }

  /** The default is the first voter that runs. */
  connect(member: Member = this.#runningVoter()): EtcdClient {
    const credentials = this.isAuthEnabled ? ROOT_USER : undefined;
    return createClient({ endpoints: [this.clientUrl(member)], transport: grpc(), credentials, timeoutMs: REQUEST_MS });
  }

  /** Repeats `work` until it succeeds and returns anything but false. It must be safe to repeat. */
  async retry<T>(what: string, work: (client: EtcdClient) => Promise<T | false>, member?: Member): Promise<T> {
    const { result } = await eventually(
      what,
      async () => {
        const ended = this.members.find(({ process }) => process?.ending !== undefined);
        if (ended !== undefined)
          return { result: new EndedError(`${what}: ${ended.name} ended:\n${ended.process?.output().slice(-1500)}`) };
        // The client would back off for a long time from a closed port.
        await knock(this.clientUrl(member ?? this.#runningVoter()));
        await using client = this.connect(member);
        const value = await work(client);
        return value !== false && { result: value };
      },
      PATIENCE_MS,
    );
    if (result instanceof EndedError) throw result;
    return result as T;
  }

  /** The id of the member, or undefined if the cluster does not list it. */
  async idOf(client: EtcdClient, member: Pick<Member, "slot">): Promise<bigint | undefined> {
    return (await client.cluster.members({ linearizable: true })).find(({ peerUrls }) => peerUrls.includes(this.peerUrl(member)))?.id;
  }

  #runningVoter(): Member {
    const member = this.voters.find(({ process }) => process !== undefined);
    if (member === undefined) throw new Error("no voter runs");
    return member;
  }

  async close(): Promise<void> {
    await Promise.all(this.#started.map((process) => process.kill()));
  }
}
