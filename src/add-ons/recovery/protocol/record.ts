/** The cluster record: the one object in the bucket that says which store is current. */
import { createHmac } from "node:crypto";
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import { ArchiveError } from "../../continuous-backup/errors.ts";
import { type Service, serviceMismatch } from "../../joining/service.ts";
import { type Generation, isGeneration, isSameCluster, mergeGenerations, replaces } from "./generation.ts";

export interface Owner {
  /** Undefined for a member that is not a replica. */
  readonly service: Service | undefined;
  /** Digests of the cluster secrets, or else of the peers' CA. */
  readonly secrets: readonly string[];
  /** The disks do not outlive their replicas. Absent in a record that 0.10.0 has written. */
  readonly ephemeral?: boolean | undefined;
}

export interface ClusterRecord extends Owner {
  readonly generation: Generation;
  /** Other stores that have lost the record. Unlike a replaced generation, one can be promoted again. */
  readonly former?: readonly string[] | undefined;
  /** The replicas that run. */
  readonly size: number;
  /** Of all members. */
  readonly peerUrls: readonly string[];
  /** The last timeline that was known to be restorable. */
  readonly timeline?: string | undefined;
  readonly term: Term;
  readonly index: LogIndex;
  readonly revision: Revision;
  /** No replica may act on a stale heartbeat before it has seen this version for so long. */
  readonly leaseMs: number;
  /** All members stop serving when the lease ends. */
  readonly failover: boolean;
  /** The member IDs of the in-sync replicas. Present while all members bound the loss. */
  readonly inSync?: readonly string[] | undefined;
  /** Present while the cluster has two members, and either may take over without the other. */
  readonly pair?: RecordedPair | undefined;
  /** Random, and the same in all versions. Members that read the same one share the record. */
  readonly id?: string | undefined;
  /** Identifies a version that was read. */
  readonly nonce?: string | undefined;
  /** After a stop: no member holds a lease, and the backup has every write. */
  readonly isReleased?: boolean | undefined;
  /** A leader has closed, with or without all its changes in the backup. */
  readonly stop?: "saved" | "unsaved" | undefined;
  /** An operator has said that the cluster is gone. "any": its successor may be another service. */
  readonly offer?: "heir" | "any" | undefined;
  /** The writer's wall clock. Leases do not depend on it. */
  readonly timeMs: number;
}

/** See pair-step.ts. */
export interface RecordedPair {
  readonly members: readonly string[];
  /** The log position that a member needs for a takeover. */
  readonly term: Term;
  readonly index: LogIndex;
  /** The member that has claimed that term for its takeover. */
  readonly claimant?: string | undefined;
}

/** The record that `holdfastutl init` writes. It names no store, and the next one may take it. */
export interface Opening {
  readonly isOpen: true;
  readonly former: readonly string[];
}

/** Both are undefined if the record is missing or damaged. */
export interface RecordContent {
  readonly record: ClusterRecord | undefined;
  readonly opening?: Opening | undefined;
}

const FORMAT = 1;
const FORMER_MAX = 256;

/** `nonce` makes each version unique, because an ETag depends only on the bytes. */
export function recordText(record: ClusterRecord | Opening, nonce: string): string {
  return `${JSON.stringify({ ...record, format: FORMAT, nonce })}\n`;
}

/** @throws ArchiveError for a later format */
export function parseRecord(text: string): RecordContent {
  let record: ClusterRecord & Partial<Opening> & { readonly format: number };
  try {
    const fields = { ...JSON.parse(text) };
    // A stored record may have its fields inside `nested`.
    record = { ...(fields.nested ?? fields) };
  } catch {
    return { record: undefined };
  }
  const { format, generation, size, term, index, revision, leaseMs, timeMs, peerUrls, secrets, service, former = [] } = record;
  if (format > FORMAT) throw new ArchiveError(`the cluster record has format ${format}, which needs a newer holdfast`);
  const isTexts = (list: unknown): boolean => Array.isArray(list) && list.every((one) => typeof one === "string");
  if (record.isOpen === true && isTexts(former)) return { record: undefined, opening: { isOpen: true, former } };
  const { pair = { members: [], term: 0, index: 0 } } = record;
  const isValid =
    isTexts(pair?.members) &&
    isGeneration(generation) &&
    [size, term, index, revision, leaseMs, timeMs, pair.term, pair.index].every(Number.isFinite) &&
    [peerUrls, secrets, former, record.inSync ?? [], ...(service === undefined ? [] : [service?.names, service?.peers])].every(isTexts);
  return { record: isValid ? record : undefined };
}

/** How long members may still rely on this version. */
export function leaseLeftMs({ isReleased, leaseMs }: ClusterRecord, staleMs: number): number {
  return isReleased === true ? 0 : leaseMs - staleMs;
}

export function secretDigest(secret: string): string {
  return createHmac("sha256", secret).update("holdfast cluster record").digest("hex").slice(0, 32);
}

/** Its members stop serving when the lease ends, or when an in-sync replica withdraws its promise. */
export function hasFailover({ failover, inSync }: ClusterRecord): boolean {
  return failover || inSync !== undefined;
}

/** A clean stop or an operator has given the record up. `ephemeral` is this replica's setting. */
export function isOnOffer(record: ClusterRecord, ephemeral: boolean): boolean {
  return record.offer !== undefined || (record.stop === "saved" && (record.ephemeral ?? ephemeral));
}

/** The stores that have lost the record. */
export function formerIn({ record, opening }: RecordContent): readonly string[] {
  return opening?.former ?? [...(record?.former ?? []), ...(record?.generation.replaces ?? [])];
}

/** The fields with which a record passes to `cluster`, for which recoveries have `replaced` others. */
export function succession(
  content: RecordContent,
  cluster: string,
  replaced: readonly string[],
): Pick<ClusterRecord, "generation" | "former"> {
  const previous = content.record?.generation;
  const own = { number: Math.max(replaced.length, previous?.number ?? 0) + 1, cluster, replaces: replaced };
  const generation = previous !== undefined && replaces(own, previous.cluster) ? mergeGenerations(own, previous) : own;
  const losers = [...formerIn(content), ...(previous === undefined ? [] : [previous.cluster])];
  return { generation, former: losers.filter((one) => !isSameCluster(one, cluster) && !replaces(generation, one)).slice(-FORMER_MAX) };
}

export function serviceText({ service }: ClusterRecord): string {
  if (service === undefined) return "members with --initial-cluster";
  return [...service.names, ...service.peers].join() || "a single machine";
}

/**
 * Why a replica that lacks the recorded store is not its heir. An heir has the service's name and one
 * of its secrets. Only a service that runs without any is recognized by its name alone.
 */
export function whyForeign(record: ClusterRecord, { service, secrets }: Owner): string | undefined {
  if (record.offer === "any") return undefined;
  const owner = serviceText(record);
  if (!isSameService(service, record)) return `the backup belongs to another service (${owner})`;
  if (secrets.some((one) => record.secrets.includes(one))) return undefined;
  if (record.secrets.length > 0 || secrets.length > 0) return `the backup belongs to another service (${owner}, with another secret)`;
  return isUnnamed(service as Service) ? `the backup belongs to ${owner} without a secret, which may be another service` : undefined;
}

function isUnnamed({ names, peers }: Service): boolean {
  return names.length + peers.length === 0;
}

function isSameService(own: Service | undefined, { service, peerUrls }: ClusterRecord): boolean {
  if (own === undefined || service === undefined) return false;
  const areUnnamed = [own, service].every(isUnnamed);
  return areUnnamed ? own.token === service.token && own.namespace === service.namespace : !serviceMismatch(own, service, peerUrls);
}
