/**
 * Starts clusters of real processes on loopback: holdfast, its previous release or etcd. Members
 * can be killed, paused, partitioned, added and removed.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as api from "../../src/api/index.ts";
import { store, TestAuthority } from "./certificates.ts";
import { type LinkState, LinkStates, PeerProxy } from "./peer-proxy.ts";
import { type Credentials, setCredentials } from "./requests.ts";
import {
  type MemberSpec,
  memberFlags,
  postJson,
  processorMs,
  residentBytes,
  type ServerKind,
  ServerProcess,
  untilServing,
} from "./server-process.ts";
import { eventually } from "./waiting.ts";

/** Where a client's requests go at the moment. */
export interface Endpoint {
  readonly member: string;
  /** Which run of the member: counted at each start. */
  readonly run: number;
  readonly url: string;
}

export interface ProcessClusterOptions {
  readonly kind: ServerKind;
  /** Default 1. */
  readonly size?: number;
  /** Of the founders. Default: `n1`, `n2`, and so on. */
  readonly names?: readonly string[];
  /** The first of the ports, which must be free: two for each member, three with proxies. */
  readonly portBase: number;
  /**
   * For logs, and for data if nothing else is said. Default: one of its own, which is removed at
   * the end.
   */
  readonly directory?: string;
  /** For the data of some members, by their names. */
  readonly dataDirectories?: Readonly<Record<string, string>>;
  /** For every member. */
  readonly flags?: readonly string[];
  readonly token?: string;
  /** Put a proxy in front of every peer port. */
  readonly proxies?: boolean;
  /** Everybody speaks TLS, members and clients, and must show a certificate. */
  readonly secure?: boolean;
}

export class Member {
  readonly spec: MemberSpec;
  readonly logFile: string;
  readonly initialCluster: string;
  readonly state: "new" | "existing";
  /** What it runs from its next start on, if it is not what the cluster runs. */
  kind: ServerKind | undefined;
  process: ServerProcess | undefined;
  run = 0;
  /** Hexadecimal, once it is known. */
  id: string | undefined;
  paused = false;

  constructor(spec: MemberSpec, logFile: string, initialCluster: string, state: "new" | "existing") {
    this.spec = spec;
    this.logFile = logFile;
    this.initialCluster = initialCluster;
    this.state = state;
  }

  get name(): string {
    return this.spec.name;
  }

  get endpoint(): Endpoint {
    return { member: this.spec.name, run: this.run, url: this.spec.clientUrl };
  }

  get isRunning(): boolean {
    return this.process !== undefined && this.process.ending === undefined;
  }
}

export class ProcessCluster implements AsyncDisposable {
  readonly kind: ServerKind;
  /** Of the founders. */
  readonly initialCluster: string;
  readonly directory: string;
  readonly #options: ProcessClusterOptions;
  readonly members = new Map<string, Member>();
  readonly #proxies = new Map<string, PeerProxy>();
  readonly #links = new LinkStates();
  /** Of clients; undefined where nobody speaks TLS. */
  readonly credentials: Credentials | undefined;
  /** Issues the certificates of further clients. */
  readonly authority: TestAuthority | undefined;
  readonly #tlsFlags: readonly string[];
  #made = 0;
  /** Asked for and not known to be added. */
  #adding: MemberSpec | undefined;

  constructor(options: ProcessClusterOptions) {
    this.#options = options;
    this.kind = options.kind;
    this.directory = options.directory ?? mkdtempSync(join(tmpdir(), `holdfast-${options.kind.name}-`));
    mkdirSync(this.directory, { recursive: true });
    if (options.secure === true) {
      const authority = new TestAuthority();
      this.authority = authority;
      const { cert, key } = authority.issue();
      this.credentials = { ca: authority.ca, cert, key };
      this.#tlsFlags = tlsFlags(this.directory, this.credentials);
    } else {
      this.#tlsFlags = [];
    }
    const specs = Array.from({ length: options.size ?? 1 }, (_, slot) => this.#spec(slot));
    this.initialCluster = specs.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
    for (const spec of specs) this.#enlist(spec, this.initialCluster, "new");
  }

  /** Of one member: for clients, for peers as advertised, for peers behind the proxy. */
  get #portsEach(): number {
    return this.#options.proxies === true ? 3 : 2;
  }

  #spec(slot: number): MemberSpec {
    const { portBase, dataDirectories, proxies, names } = this.#options;
    this.#made += 1;
    const name = names?.[this.#made - 1] ?? `n${this.#made}`;
    const port = portBase + this.#portsEach * slot;
    const scheme = this.credentials === undefined ? "http" : "https";
    const clientUrl = `${scheme}://127.0.0.1:${port}`;
    if (this.credentials !== undefined) setCredentials(clientUrl, this.credentials);
    return {
      name,
      clientUrl,
      peerUrl: `${scheme}://127.0.0.1:${port + 1}`,
      ...(proxies === true ? { peerListenUrl: `${scheme}://127.0.0.1:${port + 2}` } : {}),
      dataDir: dataDirectories?.[name] ?? join(this.directory, name),
    };
  }

  #enlist(spec: MemberSpec, initialCluster: string, state: "new" | "existing"): Member {
    const member = new Member(spec, join(this.directory, `${spec.name}.log`), initialCluster, state);
    this.members.set(spec.name, member);
    if (spec.peerListenUrl !== undefined) {
      const options = {
        port: Number(new URL(spec.peerUrl).port),
        target: Number(new URL(spec.peerListenUrl).port),
        name: spec.name,
        states: this.#links,
        names: (id: string): string | undefined => this.list.find((one) => one.id === id)?.name,
        credentials: this.credentials,
      };
      this.#proxies.set(spec.name, new PeerProxy(options));
    }
    return member;
  }

  get list(): Member[] {
    return [...this.members.values()];
  }

  get running(): Member[] {
    return this.list.filter(({ isRunning }) => isRunning);
  }

  /** Of one member that there always is. */
  get first(): Member {
    return this.list[0] as Member;
  }

  get urls(): string[] {
    return this.list.map(({ spec }) => spec.clientUrl);
  }

  member(name: string): Member {
    const member = this.members.get(name);
    if (member === undefined) throw new Error(`there is no ${name}`);
    return member;
  }

  /** Launches a member without waiting for it. */
  launch(member: Member, flags: readonly string[] = []): ServerProcess {
    member.run += 1;
    member.paused = false;
    const { token = "process-cluster" } = this.#options;
    const cluster = { token, initialCluster: member.initialCluster, state: member.state };
    const all = [...memberFlags(member.spec, cluster), "--log-level", "info", ...this.#tlsFlags, ...(this.#options.flags ?? []), ...flags];
    member.process = new ServerProcess(member.kind ?? this.#options.kind, all, member.logFile);
    return member.process;
  }

  /** Starts a member and waits until it serves. */
  async start(member: Member, deadlineMs = 60_000): Promise<void> {
    const process = this.launch(member);
    await untilServing(process, member.spec.clientUrl, deadlineMs);
    await this.#learnId(member);
  }

  async startAll(): Promise<void> {
    for (const member of this.list) this.launch(member);
    await this.untilServing();
  }

  /** An orderly end of all, data kept. */
  async stopAll(): Promise<void> {
    await Promise.all(this.list.map((member) => this.stop(member)));
  }

  /** Until every running member answers linearizable reads. */
  async untilServing(deadlineMs = 60_000): Promise<void> {
    for (const member of this.running) {
      if (member.process !== undefined) await untilServing(member.process, member.spec.clientUrl, deadlineMs);
      await this.#learnId(member);
    }
  }

  async #learnId(member: Member): Promise<void> {
    if (member.id !== undefined) return;
    member.id = (await this.status(member, 60_000)).header?.memberId.toString(16);
  }

  async kill(member: Member): Promise<void> {
    await member.process?.kill();
  }

  /** SIGTERM. */
  async stop(member: Member, deadlineMs = 60_000): Promise<boolean> {
    return (await member.process?.stop(deadlineMs)) ?? true;
  }

  pause(member: Member): void {
    member.process?.signal("SIGSTOP");
    member.paused = true;
  }

  resume(member: Member): void {
    member.process?.signal("SIGCONT");
    member.paused = false;
  }

  wipe(member: Member): void {
    rmSync(member.spec.dataDir, { recursive: true, force: true });
  }

  async status(member: Member, deadlineMs = 3000): Promise<api.StatusResponse> {
    return api.parseJson(api.StatusResponse, await this.call(member, "/v3/maintenance/status", {}, deadlineMs));
  }

  /** The text of an answer with status 200. */
  async call(member: Member, path: string, body: unknown, deadlineMs = 10_000): Promise<string> {
    const { status, text } = await postJson(member.spec.clientUrl, path, body, deadlineMs);
    if (status !== 200) throw new Error(`${member.name} ${path}: ${text}`);
    return text;
  }

  /** Hands the leadership over until that member has it. */
  async leadBy(member: Member): Promise<void> {
    await eventually(`${member.name} leads`, async () => {
      const leader = await this.leader();
      if (leader === member) return true;
      await this.call(leader, "/v3/maintenance/transfer-leadership", { targetID: BigInt(`0x${member.id}`).toString() });
      return false;
    });
  }

  /** The running member that the others, and itself, call leader. */
  leader(deadlineMs = 60_000): Promise<Member> {
    return eventually(
      "there is a leader",
      async () => {
        for (const member of this.running.filter(({ paused }) => !paused)) {
          const { leader, header } = await this.status(member);
          if (leader !== 0n && leader === header?.memberId) return member;
        }
        return undefined;
      },
      deadlineMs,
    );
  }

  /** The first ports that no member has. */
  #freeSlot(): number {
    const taken = new Set(this.list.map(({ spec }) => Number(new URL(spec.clientUrl).port)));
    for (let slot = 0; ; slot += 1) if (!taken.has(this.#options.portBase + this.#portsEach * slot)) return slot;
  }

  async memberList(through: Member, deadlineMs?: number): Promise<api.Member[]> {
    return api.parseJson(api.MemberListResponse, await this.call(through, "/v3/cluster/member/list", {}, deadlineMs)).members;
  }

  /**
   * Adds a member by asking `through`; it is not started. Asked again after an unknown outcome it
   * adds the same one, or finds it.
   */
  async add(through: Member, isLearner = false): Promise<Member> {
    this.#adding ??= this.#spec(this.#freeSlot());
    const spec = this.#adding;
    let members = await this.memberList(through);
    if (!members.some(({ peerUrls }) => peerUrls.includes(spec.peerUrl))) {
      const text = await this.call(through, "/v3/cluster/member/add", { peerURLs: [spec.peerUrl], isLearner });
      ({ members } = api.parseJson(api.MemberAddResponse, text));
    }
    this.#adding = undefined;
    // Who has no name yet is the new one.
    const initialCluster = members
      .flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${url === spec.peerUrl ? spec.name : name}=${url}`))
      .filter((part) => !part.startsWith("="))
      .join(",");
    return this.#enlist(spec, initialCluster, "existing");
  }

  /** A member that the cluster does not know. It is not started, and adds itself with `--standby`. */
  enlistStandby(): Member {
    return this.#enlist(this.#spec(this.#freeSlot()), this.initialCluster, "new");
  }

  async remove(through: Member, member: Member): Promise<void> {
    if (member.id === undefined) throw new Error(`the id of ${member.name} is not known`);
    await this.call(through, "/v3/cluster/member/remove", { ID: BigInt(`0x${member.id}`).toString() });
  }

  /** Forgets a member that has been removed; its process is ended if need be. */
  async dismiss(member: Member): Promise<void> {
    await member.process?.kill();
    this.#proxies.get(member.name)?.close();
    this.#proxies.delete(member.name);
    this.members.delete(member.name);
  }

  /** The link on which `from` talks to `to`. */
  link(from: Member, to: Member, state: LinkState): void {
    if (this.#options.proxies !== true) throw new Error("this cluster has no proxies");
    this.#links.set(from.name, to.name, state);
    for (const { name } of [from, to]) this.#proxies.get(name)?.apply();
  }

  /** Between the two groups, in both directions. */
  partition(some: readonly Member[], others: readonly Member[], state: LinkState): void {
    for (const one of some) {
      for (const other of others) {
        this.link(one, other, state);
        this.link(other, one, state);
      }
    }
  }

  healLinks(): void {
    for (const to of this.list) for (const from of this.list) if (from !== to) this.link(from, to, { kind: "open" });
  }

  output(member: Member): string {
    return readFileSync(member.logFile, "utf8");
  }

  /** Processor time of the running members so far, in milliseconds. */
  processorMs(): number {
    return sum(this.running.map(({ process }) => processorMs(process?.pid ?? 0)));
  }

  /** Memory of the running members. */
  residentBytes(): number {
    return sum(this.running.map(({ process }) => residentBytes(process?.pid ?? 0)));
  }

  /** Ends everything at once. */
  async close(): Promise<void> {
    for (const member of this.list) if (member.paused) this.resume(member);
    await Promise.all(this.list.map((member) => member.process?.kill()));
    for (const proxy of this.#proxies.values()) proxy.close();
    if (this.#options.directory === undefined) rmSync(this.directory, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** One certificate is enough for members on one machine. */
function tlsFlags(directory: string, credentials: Credentials): string[] {
  const { cert, key } = store(directory, "member", credentials);
  const ca = join(directory, "ca.crt");
  writeFileSync(ca, credentials.ca);
  return [
    ...["--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca, "--client-cert-auth"],
    ...["--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", ca, "--peer-client-cert-auth"],
  ];
}

/**
 * Asks one after the other until the member is gone from the list: leaders change meanwhile, and a
 * cluster that was just changed refuses the next change for a while.
 */
export async function removeMember(cluster: ProcessCluster, member: Member, through: () => Member, deadlineMs = 60_000): Promise<void> {
  const id = BigInt(`0x${member.id ?? "0"}`);
  await eventually(
    `${member.name} is removed`,
    async () => {
      const asked = through();
      if (!(await cluster.memberList(asked)).some((one) => one.id === id)) return true;
      await cluster.remove(asked, member);
      return true;
    },
    deadlineMs,
  );
}
