/**
 * Examines the cluster through the given endpoints. A holdfast member reports on all its peers. The
 * members that no report covers, such as those that run etcd, are contacted at their client URLs.
 */

import type { ClusterReport, Diagnosis, Finding, MemberReport } from "../../../api/diagnostics.contract.ts";
import * as api from "../../../api/index.ts";
import { authorityOf } from "../../../net/grpc-client/index.ts";
import { adviceForOutage, diagnose, finding, hexOf, secondCluster, splitBrain } from "../../../observability/doctor/index.ts";
import type { Ctl } from "../context.ts";
import { type Credentials, isAuthOff } from "../credentials.ts";
import { type ConnectOptions, parseEndpoint } from "../endpoint.ts";
import { GrpcError } from "../grpc-error.ts";
import { keyOf } from "../key-ranges.ts";
import { Probe, reasonOf } from "./probe.ts";
import { merge, ownRow, viewOf } from "./views.ts";

export type Result =
  | (Diagnosis & { readonly clusterId: string; readonly now: number })
  /** No endpoint gave a view of the cluster. */
  | {
      readonly health: "critical" | "unknown";
      readonly headline: string;
      readonly findings: readonly Finding[];
      readonly members?: undefined;
    };

const NO_LEADER = api.RPC_ERRORS["no-leader"][1];
/** With this header, a member without a leader rejects a call instead of waiting. */
const HAS_LEADER = { hasleader: "true" };

export async function survey(ctl: Ctl): Promise<Result> {
  const options = { ...ctl.connectOptions(), connectTimeoutMs: ctl.flags.durationMs("dial-timeout") };
  const [endpoints, credentials] = [await ctl.endpoints(), await ctl.credentials()];
  const running = new Survey(options, ctl.timeoutMs);
  try {
    return await running.run(endpoints, credentials);
  } finally {
    running.close();
  }
}

class Survey {
  readonly #options: ConnectOptions;
  readonly #timeoutMs: number;
  /** By address, so that two spellings of an endpoint share a probe. */
  readonly #probes = new Map<string, Probe>();
  readonly #views = new Map<Probe, ClusterReport | GrpcError>();
  #headers: Readonly<Record<string, string>> = {};

  constructor(options: ConnectOptions, timeoutMs: number) {
    this.#options = options;
    this.#timeoutMs = timeoutMs;
  }

  async run(endpoints: readonly string[], credentials: Credentials | undefined): Promise<Result> {
    const given = await this.#connect(endpoints);
    if (await this.#logIn(credentials)) await this.#visit();
    const clusterId = given.map((probe) => this.#viewAt(probe)).find((view) => view !== undefined)?.clusterId;
    if (clusterId === undefined) return this.#explainFailure(given);
    const merged = (): ClusterReport => merge([...this.#viewsOf(clusterId).values()]);

    const missing = merged().members.filter(({ vitals }) => vitals === undefined);
    const known = this.#probes.size;
    await this.#connect(missing.flatMap(({ clientUrls }) => clientUrls));
    // Visit all again, so that the lag compares indexes of the same moment.
    if ([...this.#probes.values()].slice(known).some(({ problem }) => problem === undefined)) await this.#visit();
    if (this.#viewsOf(clusterId).size === 0) return this.#explainFailure(given);

    const { members, ...rest } = merged();
    const report = { ...rest, members: members.map((member) => this.#withClientProblem(member)), read: await this.#read(clusterId) };
    const ofEndpoints = given.flatMap((probe) => this.#checkEndpoint(probe, report));
    const otherIds = new Set(given.flatMap((probe) => this.#viewAt(probe)?.clusterId ?? []).filter((id) => id !== clusterId));
    const ofOthers = [...otherIds].flatMap((id) => secondCluster(merge([...this.#viewsOf(id).values()])));
    const diagnosis = diagnose(report, [...splitBrain(this.#viewsOf(clusterId)), ...ofOthers, ...ofEndpoints]);
    return { ...diagnosis, clusterId, now: report.now };
  }

  close(): void {
    for (const probe of this.#probes.values()) probe.close();
  }

  #keyOf(endpoint: string): string {
    const address = parseEndpoint(endpoint, this.#options.tls !== undefined);
    return `${address.secure} ${address.path ?? authorityOf(address)}`;
  }

  /** Returns the probes that are new. */
  async #connect(endpoints: readonly string[]): Promise<Probe[]> {
    const added: Probe[] = [];
    for (const endpoint of endpoints) {
      if (this.#probes.has(this.#keyOf(endpoint))) continue;
      const probe = new Probe(endpoint, this.#options, this.#timeoutMs);
      this.#probes.set(this.#keyOf(endpoint), probe);
      added.push(probe);
    }
    await Promise.all(added.map((probe) => probe.connect()));
    return added;
  }

  get #connected(): Probe[] {
    return [...this.#probes.values()].filter(({ problem }) => problem === undefined);
  }

  /** Tries one endpoint after the other. A token is valid on all members. */
  async #logIn(credentials: Credentials | undefined): Promise<boolean> {
    if (credentials === undefined) return true;
    if ("token" in credentials) {
      this.#headers = { token: credentials.token };
      return true;
    }
    for (const probe of this.#connected) {
      const response = await probe.call(
        api.AuthService.authenticate,
        { name: credentials.user, password: credentials.password },
        HAS_LEADER,
      );
      if (!(response instanceof GrpcError)) this.#headers = { token: response.token };
      else if (!isAuthOff(response)) {
        this.#views.set(probe, response);
        continue;
      }
      return true;
    }
    // Without a leader, the members could not say that authentication is disabled.
    return this.#views.values().every((error) => error instanceof GrpcError && error.details === NO_LEADER);
  }

  async #visit(): Promise<void> {
    await Promise.all(this.#connected.map(async (probe) => this.#views.set(probe, await viewOf(probe, this.#headers))));
  }

  #viewAt(probe: Probe): ClusterReport | undefined {
    const view = this.#views.get(probe);
    return view instanceof GrpcError ? undefined : view;
  }

  /** By endpoint. */
  #viewsOf(clusterId: string): Map<string, ClusterReport> {
    const views = new Map<string, ClusterReport>();
    for (const probe of this.#probes.values()) {
      const view = this.#viewAt(probe);
      if (view?.clusterId === clusterId) views.set(probe.endpoint, view);
    }
    return views;
  }

  #problemAt(probe: Probe | undefined): string | undefined {
    const view = probe && this.#views.get(probe);
    return view instanceof GrpcError ? reasonOf(view) : probe?.problem;
  }

  /** A member's own rejection, such as for a full disk, says more than its peers know. */
  #withClientProblem(member: MemberReport): MemberReport {
    if (member.status !== undefined) return member;
    const probes = member.clientUrls.flatMap((url) => this.#probes.get(this.#keyOf(url)) ?? []);
    const rejecting = probes.find((probe) => this.#views.get(probe) instanceof GrpcError);
    const other = probes.some((probe) => this.#viewAt(probe) !== undefined) ? "another member responds at its client URL" : undefined;
    return { ...member, problem: this.#problemAt(rejecting) ?? member.problem ?? this.#problemAt(probes[0]) ?? other };
  }

  /** A linearizable read proves a quorum, even if this machine cannot reach most members. */
  async #read(clusterId: string): Promise<ClusterReport["read"]> {
    const candidates = this.#connected.flatMap((probe) => {
      const view = this.#viewAt(probe);
      const own = view?.clusterId === clusterId ? ownRow(view) : undefined;
      return own?.status?.leader === undefined || own.isLearner ? [] : probe;
    });
    if (candidates.length === 0) return undefined;
    const reads = candidates.map(async (probe) => {
      const response = await probe.call(
        api.KvService.range,
        { key: keyOf("health"), countOnly: true },
        { ...this.#headers, ...HAS_LEADER },
      );
      // Permissions are checked after the quorum has confirmed the read.
      if (response instanceof GrpcError && !isRejectedCaller(response)) throw response;
    });
    return Promise.any(reads).then(
      () => ({}),
      ({ errors: [first] }: AggregateError) => ({ error: first instanceof GrpcError ? reasonOf(first) : String(first) }),
    );
  }

  #checkEndpoint(probe: Probe, { clusterId, members }: ClusterReport): Finding[] {
    const view = this.#viewAt(probe);
    if (view?.clusterId === clusterId) return [];
    if (view !== undefined) {
      const summary = `${probe.endpoint} belongs to cluster ${hexOf(view.clusterId)}, not to ${hexOf(clusterId)}.`;
      const advice = "Clients with these endpoints see two different stores. Correct the endpoints, or the members' --initial-cluster.";
      return [finding("cluster-id", "warning", [], summary, advice)];
    }
    const member = members.find(({ clientUrls }) => clientUrls.some((url) => this.#probes.get(this.#keyOf(url)) === probe));
    return member?.isUp === false ? [] : [this.#endpointFinding(probe)];
  }

  #endpointFinding(probe: Probe): Finding {
    const problem = this.#problemAt(probe) ?? "no response";
    const summary = `${probe.problem === undefined ? "The request failed at" : "Cannot connect to"} ${probe.endpoint}: ${problem}.`;
    return finding("endpoint", "warning", [], summary, adviceFor(problem, probe));
  }

  async #explainFailure(given: readonly Probe[]): Promise<Result> {
    const isNoLeader = (result: unknown): boolean => result instanceof GrpcError && result.details === NO_LEADER;
    // A paused replica has a leader, and rejects only other requests with that error.
    const isUnavailable = async (probe: Probe): Promise<boolean> =>
      isNoLeader(await probe.call(api.MaintenanceService.status, {}, HAS_LEADER)) ||
      isNoLeader(await probe.call(api.LeaseService.leaseTimeToLive, {}, HAS_LEADER));
    const unavailable = await Promise.all(this.#connected.map(isUnavailable));
    if (unavailable.length === 0 || unavailable.includes(false))
      return {
        health: "unknown",
        headline: "The cluster could not be checked",
        findings: given.map((probe) => this.#endpointFinding(probe)),
      };
    const summary = `There is no leader at ${this.#connected.map(({ endpoint }) => endpoint).join(", ")}.`;
    const advice =
      "Start the members that are down, or repair the network to them. A password login needs a quorum, so the members cannot be listed. " +
      "A client certificate (--cert and --key) works without one. With failover, the cluster may be paused: see /health.";
    const unreachable = given.filter(({ problem }) => problem !== undefined).map((probe) => this.#endpointFinding(probe));
    return {
      health: "critical",
      headline: "Cluster unavailable",
      findings: [finding("leader", "critical", [], summary, advice), ...unreachable],
    };
  }
}

function isRejectedCaller({ details }: GrpcError): boolean {
  return details === api.RPC_ERRORS["permission-denied"][1] || details === api.RPC_ERRORS["user-empty"][1];
}

function adviceFor(problem: string, { address }: Probe): string {
  if (/user name is empty/.test(problem)) return "Authentication is enabled. Pass --user, or a client certificate with --cert and --key.";
  if (/authentication failed|invalid auth token/.test(problem)) return "Check --user and --password, or --auth-jwt-token.";
  if (/permission denied/.test(problem)) return "etcd reports its status only to root. Pass --user root.";
  if (/^remote error: tls/.test(problem)) return "The member rejected this client. Pass a valid certificate with --cert and --key.";
  if (/x509|tls/.test(problem)) return "Check --cacert, the endpoint's scheme and host name, and the member's certificate.";
  if (/refused|no such|no route|unreachable|timeout/.test(problem))
    return "Check that the member runs, and that --endpoints names its client URL.";
  if (!address.secure && /preface|closed|reset/i.test(problem))
    return "If the member uses TLS, pass --cluster-secret-file, or use an https:// endpoint with --cacert.";
  return adviceForOutage(problem) ?? "The member's log has the details.";
}
