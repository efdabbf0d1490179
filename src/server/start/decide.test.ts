import { describe, expect, it } from "vitest";
import { someOf } from "../../../test/support/amounts.ts";
import type { MemberRecord } from "../../api/member-change.ts";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import type { ServerConfig } from "../config/config.ts";
import { clusterIdOf } from "../config/ids.ts";
import { admissionMarker, type HealMarker } from "../directory/heal-marker.ts";
import { type Identity, isHealable } from "../directory/identity-file.ts";
import { decide, type Plan, type Settings } from "./decide.ts";
import { configuredMembers } from "./initial-cluster.ts";
import type { Question, Responses } from "./inquiry.ts";
import type { Data, Directory, OpenData } from "./inspect.ts";

/** The first `size` of the members a, b and c. This member is a. */
function clusterOf(size: number) {
  const initialCluster = ["a", "b", "c"].slice(0, size).map((name) => ({ name, urls: [`http://${name}:2380`] }));
  const paths = { dataDirectory: "data", walDirectory: "data/member/wal" };
  const urls = { initialAdvertisePeerUrls: ["http://a:2380"], advertiseClientUrls: ["http://a:2379"] };
  const config = {
    name: "a",
    initialCluster,
    initialClusterToken: "t",
    initialClusterState: "new",
    ...paths,
    ...urls,
  } as unknown as ServerConfig;
  const members = configuredMembers(config);
  const [own, ...others] = members as [MemberRecord, ...MemberRecord[]];
  const identity: Identity = { memberId: own.id, clusterId: clusterIdOf(members.map(({ id }) => id)), members };
  return { config, identity, own, others };
}
type Cluster = ReturnType<typeof clusterOf>;

/** Every combination of the values, each as one object. */
function product<T extends object>(values: { readonly [Key in keyof T]: readonly T[Key][] }): T[] {
  const columns = Object.entries(values) as [string, readonly unknown[]][];
  return columns.reduce<object[]>((rows, [key, all]) => rows.flatMap((row) => all.map((one) => ({ ...row, [key]: one }))), [{}]) as T[];
}

const BOTH = [false, true];
const DAMAGE = new Error("checksum mismatch");
const NO_FILES: Directory = {
  hasEtcdFiles: false,
  interruptedRestore: undefined,
  identity: undefined,
  marker: undefined,
  owner: undefined,
  asides: ["damaged-1", "kept-2", "replaced-3"],
  spared: [],
  data: { kind: "no-log", store: "none" },
};

function settingsOf({ config }: Cluster): Settings[] {
  const roles = [{}, { autopilot: true }, { isReplica: true }, { standby: true }, { discovers: true }, { inMemory: true }];
  const disks = [{}, { unsafeNoFsync: true }, { suspectsDisk: true }];
  return product({ role: roles, disk: disks, forceNewCluster: BOTH, isGated: BOTH, initialClusterState: ["new", "existing"] }).map(
    ({ role, disk, isGated, ...flags }) => ({
      config: { ...config, ...role, ...disk, ...flags } as ServerConfig,
      canApply: true,
      isGated,
      discovers: "discovers" in role,
      suspectsDisk: "suspectsDisk" in disk,
    }),
  );
}

function intact({ identity: { memberId, clusterId, members } }: Cluster): OpenData {
  const usual = { mixed: undefined, gap: undefined, isCopy: false, isUntouched: false, founded: undefined };
  return { kind: "open", memberId, clusterId, members, appliedTerm: 5, revision: 9, ...usual };
}

function dataOf(cluster: Cluster): Data[] {
  const open = intact(cluster);
  const position = { logIndex: 7, appliedIndex: 20, appliedTerm: 5 };
  return [
    ...(["none", "blank", "partial", "used"] as const).map((store) => ({ kind: "no-log" as const, store })),
    { kind: "damaged", error: DAMAGE },
    { kind: "unreadable", error: DAMAGE },
    open,
    { ...open, mixed: "the WAL is from before the restore" },
    { ...open, members: [], appliedTerm: 0, isUntouched: true },
    { ...open, appliedTerm: 1, founded: { origin: "backup", settled: false } },
    { ...open, members: [cluster.own] },
    ...product({ kind: ["store-behind", "log-outdated", "log-lost"] as const, isCopy: BOTH }).map(({ kind, isCopy }) => ({
      ...open,
      isCopy,
      gap: { kind, ...position },
    })),
  ];
}

function directoriesOf(cluster: Cluster): Directory[] {
  const { identity, own } = cluster;
  const healing: HealMarker = { identity, reason: DAMAGE.message, attempt: 1, phase: "healing" };
  const markers = [undefined, "unreadable", healing, { ...healing, attempt: 0 }, { ...healing, phase: "set-aside" }] as const;
  const identities = [
    undefined,
    identity,
    { ...identity, members: [own], spared: [98n as MemberId] },
    { ...identity, fork: "forked" },
    { ...identity, memberId: 99n as MemberId },
  ];
  return [
    ...dataOf(cluster).map((data) => ({ ...NO_FILES, data, spared: [98n as MemberId], owner: identity })),
    ...dataOf(cluster).map((data): Directory => ({ ...NO_FILES, recovery: "save", identity, data })),
    { ...NO_FILES, recovery: "found", data: { kind: "unopened" } },
    { ...NO_FILES, hasEtcdFiles: true, data: { kind: "unopened" } },
    { ...NO_FILES, interruptedRestore: "member", data: { kind: "unopened" } },
    { ...NO_FILES, interruptedRestore: "tool", data: { kind: "unopened" } },
    ...someOf(product({ marker: [...markers, admissionMarker(identity)], identity: identities, data: dataOf(cluster) })).map((found) => ({
      ...NO_FILES,
      ...found,
      owner: found.data.kind === "open" ? found.data : undefined,
    })),
  ];
}

function responsesTo(
  question: Question | { for: (typeof RESULTS)[keyof typeof RESULTS] },
  { config, identity, own, others }: Cluster,
  settings: Settings,
): Responses[] {
  const started = (member: MemberRecord): MemberRecord => ({ ...member, clientUrls: ["http://client"] });
  const running = { clusterId: identity.clusterId, appliedIndex: 50 };
  const clusters = [
    null,
    { ...running, members: identity.members.map(started) },
    { ...running, members: [own, ...others.map(started)] },
    { ...running, members: [{ ...own, name: "" }, ...others.map(started)] },
    { ...running, members: [{ ...own, name: "", id: 77n as MemberId }, ...others.map(started)] },
    { ...running, clusterId: 1n as ClusterId, members: others.map(started) },
  ];
  const admitted = { ...identity, memberId: 77n as MemberId, members: [{ ...own, id: 77n as MemberId }, ...others] };
  switch (question.for) {
    case "initialCluster":
      return [{ initialCluster: config.initialCluster }];
    case "urlMismatch":
      return [{ urlMismatch: null }, { urlMismatch: "not listed" }];
    case "runningCluster":
      return (question.urls.length === 0 ? [null] : clusters).map((runningCluster) => ({ runningCluster }));
    case "clusterToJoin":
      return clusters.slice(0, -1).map((clusterToJoin) => ({ clusterToJoin }));
    case "matchedMembers":
      return [{ matchedMembers: question.remote.members.map((member, at) => (at === 0 ? { ...member, name: "a" } : member)) }];
    case "placement": {
      const joins = BOTH.map((byLog) => ({ outcome: "join" as const, identity: admitted, byLog }));
      const placement =
        settings.config.isReplica === true ? [...joins, { outcome: "found" as const, config }, { outcome: "recover" as const }] : joins;
      return product({ placement });
    }
    case "mayFound":
      return [{ mayFound: true }, ...clusters.slice(1).map((runningCluster) => ({ runningCluster }))];
    case "quorum":
      return [{ quorum: null }, { quorum: { running: ["b", "c"], others: others.map(({ id }) => id) } }];
    default:
      return [{ badSector: null }, { badSector: DAMAGE }];
  }
}

const RESULTS = { register: "initialCluster", apply: "placement", "await-init": "mayFound" } as const;

interface Start {
  readonly settings: Settings;
  readonly directory: Directory;
  readonly responses: Responses;
  readonly plan: Exclude<Plan, { kind: "wait" | "prepare" }>;
}

/** Follows every possible response to each question. */
function* startsOf(cluster: Cluster, settings: Settings, directory: Directory, responses: Responses = {}): Generator<Start> {
  const plan = decide(settings, directory, responses);
  if (plan.kind !== "wait" && plan.kind !== "prepare") return yield { settings, directory, responses, plan };
  const question = plan.kind === "wait" ? plan.question : { for: RESULTS[plan.step.action] };
  if (responses[question.for] !== undefined) throw new Error(`the start waits for ${question.for} a second time`);
  for (const more of responsesTo(question, cluster, settings)) yield* startsOf(cluster, settings, directory, { ...responses, ...more });
}

function* everyStart(): Generator<Start> {
  for (const cluster of [1, 2, 3].map(clusterOf)) {
    const directories = directoriesOf(cluster);
    for (const settings of settingsOf(cluster))
      for (const directory of settings.config.inMemory ? [NO_FILES] : directories) yield* startsOf(cluster, settings, directory);
  }
}

function holdsData({ hasEtcdFiles, interruptedRestore, identity, marker, data }: Directory): boolean {
  const isBlank = data.kind === "no-log" ? data.store === "none" || data.store === "blank" : data.kind === "open" && data.isUntouched;
  return hasEtcdFiles || (interruptedRestore ?? identity ?? marker) !== undefined || !isBlank;
}

function mayHaveLostData({ settings, directory: { marker, identity, data }, responses }: Start, memberId: bigint): boolean {
  if (marker !== undefined || responses.badSector != null) return true;
  if (data.kind === "open") return data.gap !== undefined && !settings.config.unsafeNoFsync;
  const listed = (responses.runningCluster ?? responses.clusterToJoin)?.members.find(({ id }) => id === memberId);
  return data.kind !== "no-log" || identity !== undefined || (listed !== undefined && listed.name !== "");
}

/** The invariants at the top of decide.ts. Each function returns true for a breach. */
const BREACHES: Readonly<Record<string, (start: Start) => boolean>> = {
  "starts from nothing over a member's data": ({ plan, directory }) =>
    (plan.kind === "found" || (plan.kind === "join" && plan.marker === undefined)) && holdsData(directory),
  "founds a cluster beside a backup without an operator's word": ({ plan, settings, directory, responses }) =>
    plan.kind === "found" &&
    settings.isGated &&
    directory.data.kind === "no-log" &&
    (responses.mayFound ?? responses.placement) === undefined,
  "votes among others after it lost data": (start) => {
    const { plan } = start;
    const votes = plan.kind === "found" || plan.kind === "restart" || (plan.kind === "join" && plan.marker === undefined);
    return votes && plan.identity.members.length > 1 && mayHaveLostData(start, plan.identity.memberId);
  },
  "sets data aside that the others cannot replace": ({ plan, directory, responses }) => {
    if ((plan.kind !== "heal" && plan.kind !== "join") || plan.marker?.phase !== "set-aside") return false;
    return plan.marker !== directory.marker && !isHealable(plan.marker.identity) && responses.placement?.outcome !== "join";
  },
  "reuses a directory that holds earlier data": ({ plan, directory }) => {
    if ((plan.kind !== "heal" && plan.kind !== "join") || plan.marker?.phase !== "set-aside") return false;
    return plan.marker !== directory.marker && directory.asides.includes(`${plan.marker.aside ?? "damaged"}-${plan.marker.attempt}`);
  },
  "starts on its old data after a claim, or recovers from damaged data": ({ plan, directory: { recovery, data } }) =>
    recovery !== undefined && (plan.kind !== "recover" || (plan.step === "save" && data.kind !== "open")),
  "spares other members than those of a running quorum": ({ plan, directory: { identity, spared }, responses }) => {
    if (plan.kind !== "restart" && plan.kind !== "force") return false;
    const expected = new Set([...(identity?.spared ?? []), ...spared, ...(responses.quorum?.others ?? [])]);
    const actual = new Set(plan.identity.spared);
    return expected.size !== actual.size || [...expected].some((id) => !actual.has(id));
  },
};

describe("the startup decision", () => {
  it("keeps its invariants for every combination of settings, files and responses", () => {
    const kinds = new Set<string>();
    const breaches = new Map<string, Start>();
    for (const start of everyStart()) {
      kinds.add(start.plan.kind);
      for (const [name, isBreach] of Object.entries(BREACHES)) if (!breaches.has(name) && isBreach(start)) breaches.set(name, start);
    }
    expect(breaches).toEqual(new Map());
    expect([...kinds].sort()).toEqual(["clear", "force", "found", "heal", "join", "recover", "reject", "restart", "take-over"]);
  });

  const three = clusterOf(3);
  const one = clusterOf(1);
  const own = (cluster: Cluster, data: Data = intact(cluster)): Partial<Directory> => ({ identity: cluster.identity, data });
  const outdated = { kind: "log-outdated", logIndex: 7, appliedIndex: 20, appliedTerm: 5 } as const;

  it.each<[string, Cluster, Partial<ServerConfig>, Partial<Directory>, string]>([
    ["an empty single node", one, {}, {}, "found reject"],
    ["an empty replica", three, { isReplica: true }, {}, "found join recover"],
    ["an empty standby", three, { standby: true }, {}, "join"],
    ["an empty added member", three, { initialClusterState: "existing" }, {}, "join reject"],
    ["etcd's files", three, {}, { hasEtcdFiles: true }, "take-over"],
    ["intact data", three, {}, own(three), "restart"],
    ["intact data without an identity file", three, {}, { data: intact(three) }, "restart"],
    ["intact data and --force-new-cluster", three, { forceNewCluster: true }, own(three), "force"],
    ["damage in one of three", three, {}, own(three, { kind: "damaged", error: DAMAGE }), "heal"],
    ["damage in one of two", clusterOf(2), {}, own(clusterOf(2), { kind: "damaged", error: DAMAGE }), "reject"],
    ["damage and --force-new-cluster", three, { forceNewCluster: true }, own(three, { kind: "damaged", error: DAMAGE }), "reject"],
    ["a missing WAL", three, {}, own(three, { kind: "no-log", store: "unopened" }), "heal"],
    ["an outdated WAL", three, {}, own(three, { ...intact(three), gap: outdated }), "heal"],
    ["a single node with an outdated WAL", one, {}, own(one, { ...intact(one), gap: outdated }), "reject"],
    ["a file copy of a single node", one, {}, own(one, { ...intact(one), gap: outdated, isCopy: true }), "restart"],
    ["data of another history", three, {}, { identity: { ...three.identity, fork: "forked" }, data: { kind: "unopened" } }, "reject"],
  ])("has the documented plans for %s", (_, cluster, flags, found, plans) => {
    const settings = { config: { ...cluster.config, ...flags }, canApply: true, isGated: false, discovers: false, suspectsDisk: false };
    const kinds = [...startsOf(cluster, settings, { ...NO_FILES, ...found })].map(({ plan }) => plan.kind);
    expect([...new Set(kinds)].sort().join(" ")).toBe(plans);
  });
});
