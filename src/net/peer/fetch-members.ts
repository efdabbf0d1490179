import type { IncomingHttpHeaders } from "node:http";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type ClusterId, hexId, type LogIndex, type MemberId } from "../../base/ids.ts";
import type { TlsIdentity } from "../tls/index.ts";
import { type Announcement, announcementHeaders } from "./announcements.ts";
import { remoteTlsError } from "./handshake.ts";
import { readAnswer, requestPeer } from "./http-request.ts";

/** A member as returned by `GET /members` on a peer port. */
export interface FetchedMember {
  readonly id: MemberId;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

export interface FetchedCluster {
  readonly clusterId: ClusterId;
  /** In response order; etcd sorts by id. */
  readonly members: readonly FetchedMember[];
  /** The responder's applied index, which shows which of two lists is newer. */
  readonly appliedIndex: LogIndex;
  readonly hasBackup?: boolean;
}

/** The URL gave no usable response. */
export class NoMembersError extends EtcdError {
  constructor(url: string, cause: unknown) {
    const why = Error.isError(cause) ? cause.message : String(cause);
    super("no-members-fetched", GrpcCode.Unavailable, `could not retrieve cluster information from ${url}: ${why}`, { cause });
    this.name = "NoMembersError";
  }
}

export interface FetchOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  readonly tls?: TlsIdentity | undefined;
  /** Sent with the request for the member list. */
  readonly announcement?: Announcement | undefined;
}

/** The responder reports that the announced member was removed from its cluster. */
export class AnnouncerRemovedError extends EtcdError {
  constructor(url: string) {
    super("announcer-removed", GrpcCode.FailedPrecondition, `${url} reports that this member was removed from the cluster`);
    this.name = "AnnouncerRemovedError";
  }
}

const ANSWER_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Fetches the members and cluster id from a peer URL. Rejects with {@link NoMembersError},
 * {@link AnnouncerRemovedError} or the signal's reason.
 */
export async function fetchMembers(url: string, options: FetchOptions): Promise<FetchedCluster> {
  options.signal.throwIfAborted();
  try {
    const { headers, body } = await getText(url, "/members", options);
    const clusterId = headers["x-etcd-cluster-id"];
    if (typeof clusterId !== "string" || !/^[0-9a-fA-F]{1,16}$/.test(clusterId)) throw new Error("the answer names no cluster id");
    const members = parseMembers(body);
    // A member that has just joined and has received nothing yet.
    if (members.length === 0) throw new Error("it knows no members yet");
    const index = headers["x-raft-index"];
    const appliedIndex = typeof index === "string" && /^\d{1,15}$/.test(index) ? Number(index) : 0;
    return {
      clusterId: BigInt(`0x${clusterId}`) as ClusterId,
      members,
      appliedIndex,
      ...(headers["x-holdfast-backup"] === "true" && { hasBackup: true }),
    };
  } catch (error) {
    options.signal.throwIfAborted();
    if (error instanceof AnnouncerRemovedError) throw error;
    throw new NoMembersError(url, error);
  }
}

/** The JSON of `GET /version` at a peer URL, as text. */
export async function fetchVersion(url: string, options: FetchOptions): Promise<string> {
  return (await getText(url, "/version", options)).body;
}

async function getText(url: string, path: string, options: FetchOptions): Promise<{ headers: IncomingHttpHeaders; body: string }> {
  const { announcement } = options;
  const deadline = new AbortController();
  const headers = announcement === undefined ? undefined : announcementHeaders(announcement);
  const signal = AbortSignal.any([options.signal, deadline.signal]);
  const response = await requestPeer({ ...options, url, path, method: "GET", headers, signal });
  const timer = options.clock.timer(options.timeoutMs, () => deadline.abort(new Error(`no response within ${options.timeoutMs} ms`)));
  try {
    const body = utf8Text(await readAnswer(response, ANSWER_BYTES_MAX));
    const isOwnCluster = announcement !== undefined && response.headers["x-etcd-cluster-id"] === hexId(announcement.clusterId);
    if (response.statusCode === 410 && isOwnCluster) throw new AnnouncerRemovedError(url);
    if (response.statusCode !== 200) throw remoteTlsError(response.statusCode, body) ?? new Error(`status ${response.statusCode}`);
    return { headers: response.headers, body };
  } finally {
    timer.cancel();
  }
}

/**
 * Ids are JSON numbers of 64 bits, which `JSON.parse` would round: they are turned into strings
 * first. `"id":` cannot stand inside a JSON string, where its quotes would be escaped.
 */
export function parseMembers(text: string): FetchedMember[] {
  const parsed: unknown = JSON.parse(text.replace(/"id"\s*:\s*(\d{1,20})(?=\s*[,}])/g, '"id":"$1"'));
  if (!Array.isArray(parsed)) throw new Error("the member list is no array");
  return parsed.map((item: unknown) => {
    if (typeof item !== "object" || item === null) throw new Error("a member is no object");
    const { id, name, peerURLs, clientURLs, isLearner } = item as Record<string, unknown>;
    if (typeof id !== "string" || BigInt(id) === 0n || BigInt(id) > 0xffff_ffff_ffff_ffffn) throw new Error("a member has no valid id");
    return {
      id: BigInt(id) as MemberId,
      name: typeof name === "string" ? name : "",
      peerUrls: stringsOf(peerURLs),
      clientUrls: stringsOf(clientURLs),
      isLearner: isLearner === true,
    };
  });
}

function stringsOf(value: unknown): readonly string[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value) || !value.every((item) => typeof item === "string")) throw new Error("a list of URLs is malformed");
  return value;
}
