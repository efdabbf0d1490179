/** The cluster record: the one object in the bucket that says which generation is current. */
import { createHmac } from "node:crypto";
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import { ArchiveError } from "../../continuous-backup/errors.ts";
import { type Service, serviceMismatch } from "../../joining/service.ts";
import { type Generation, isGeneration } from "./generation.ts";

export interface Owner {
  /** Undefined for a member that is not a replica. */
  readonly service: Service | undefined;
  /** Digests of the cluster secrets. */
  readonly secrets: readonly string[];
}

export interface ClusterRecord extends Owner {
  readonly generation: Generation;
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
  /** Random, and the same in all versions. Members that read the same one share the record. */
  readonly id?: string | undefined;
  /** Identifies a version that was read. */
  readonly nonce?: string | undefined;
  /** After a stop: no member holds a lease, and the backup has every write. */
  readonly isReleased?: boolean | undefined;
  /** A leader has closed, with or without all its changes in the backup. */
  readonly stop?: "saved" | "unsaved" | undefined;
  /** The writer's wall clock. Leases do not depend on it. */
  readonly timeMs: number;
}

const FORMAT = 1;

/** `nonce` makes each version unique, because an ETag depends only on the bytes. */
export function recordText(record: ClusterRecord, nonce: string): string {
  return `${JSON.stringify({ ...record, format: FORMAT, nonce })}\n`;
}

/**
 * Undefined for a damaged record, which counts as missing. @throws ArchiveError for a later format
 */
export function parseRecord(text: string): ClusterRecord | undefined {
  let record: ClusterRecord & { readonly format: number };
  try {
    const fields = { ...JSON.parse(text) };
    // A stored record may have its fields inside `nested`.
    record = { ...(fields.nested ?? fields) };
  } catch {
    return undefined;
  }
  const { format, generation, size, term, index, revision, leaseMs, timeMs, peerUrls, secrets, service } = record;
  if (format > FORMAT) throw new ArchiveError(`the cluster record has format ${format}, which needs a newer holdfast`);
  const isTexts = (list: unknown): boolean => Array.isArray(list) && list.every((one) => typeof one === "string");
  const isValid =
    isGeneration(generation) &&
    [size, term, index, revision, leaseMs, timeMs].every(Number.isFinite) &&
    [peerUrls, secrets, service?.names, service?.peers, record.inSync ?? []].every(isTexts);
  return isValid ? record : undefined;
}

/** How long members may still rely on this version. */
export function leaseLeftMs({ isReleased, leaseMs }: ClusterRecord, staleMs: number): number {
  return isReleased === true ? 0 : leaseMs - staleMs;
}

export function secretDigest(secret: string): string {
  return createHmac("sha256", secret).update("holdfast cluster record").digest("hex").slice(0, 32);
}

/** `--backup-adopt` names one cluster, so that a forgotten setting adopts no other. */
export function adoptionValue({ generation }: ClusterRecord): string {
  return `cluster-${generation.cluster.slice(0, 8)}`;
}

export function adoptionOption(record: ClusterRecord): string {
  const value = adoptionValue(record);
  return `backupAdopt: "${value}" (--backup-adopt=${value})`;
}

/** Undefined if the record is of the same service, has one of its secrets, or is adopted. */
export function whyForeign(record: ClusterRecord, { service, secrets }: Owner, adopt: string | undefined): string | undefined {
  if (adopt === adoptionValue(record) || secrets.some((one) => record.secrets.includes(one)) || isSameService(service, record))
    return undefined;
  const owner = [...(record.service?.names ?? []), ...(record.service?.peers ?? [])].join() || "a single machine";
  const advice = `give this service its own backup URL, or take that backup over with ${adoptionOption(record)}`;
  return `the backup belongs to another service (${owner}); ${advice}`;
}

function isSameService(own: Service | undefined, { service, peerUrls }: ClusterRecord): boolean {
  if (own === undefined || service === undefined) return false;
  const areUnnamed = [own, service].every(({ names, peers }) => names.length + peers.length === 0);
  return areUnnamed ? own.token === service.token && own.namespace === service.namespace : !serviceMismatch(own, service, peerUrls);
}
