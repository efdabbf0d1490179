/**
 * What the page and the member say to each other below `/console/`. Types and names only: both sides import this file, nobody else does.
 *
 * **A call** is `POST console/api/NAME` with a JSON object as its body, `Content-Type: application/json`, {@link CONSOLE_HEADER} and, for users, `Authorization: TOKEN` as for
 * `/v3/`. A success is 200 with the answer; everything else has {@link ErrorAnswer} as its body, also what the member refuses before it looks at the call.
 * A page that has a socket makes the same calls over that ({@link SocketCall}).
 *
 * **Forms.** Revisions, ids of leases and members, and raft's terms and indexes are decimal texts ({@link Int64}), as in `/v3/`. Counts, sizes in bytes and times are numbers.
 * Keys, values and parts of them are base64 ({@link Bytes}), as in `/v3/`. An absent field of a request has its default; unknown fields are refused.
 *
 * **Revisions.** Every answer names the `revision` that it is of. A request with `revision` reads the past; without one it reads what this member has now (serializable).
 * A page that wants numbers which add up takes the revision of the first answer for the others.
 *
 * **Pages.** `next` is there when there is more: the same request with `from` set to it goes on. It is opaque, and good at the same revision only. A call also ends after a
 * fraction of a second of work, so a page may have few entries, or none, and still a `next`.
 *
 * **The files of the page** are what the build leaves in `dist/console`: `index.html`, and everything that it needs in `assets/`, with a hash in each name, because
 * browsers keep those for good. Beside each may lie the same compressed, `x.js.br` and `x.js.gz` for `x.js`. Nothing else of that folder is served.
 */

/** Decimal digits of a 64-bit number. */
export type Int64 = string;
/** Base64 of any bytes, "" for none. */
export type Bytes = string;
/** Milliseconds since 1970 by this member's clock. */
export type Time = number;
/** Where to go on. */
export type Next = string;

/** Relative to the page, which lies at `…/console/`. */
export const API_PATH = "api/";
/** `…/console/api/call/kv/range` is `/v3/kv/range`, and so on for all of them: same bodies, same answers, same streams, but a client certificate names the user, too. */
export const CALL_PATH = "api/call/";
/** `…/console/api/live?ticket=TICKET`: a WebSocket, see {@link SocketRequest}. */
export const LIVE_PATH = "api/live";
/** Calls of one socket that have no answer yet, at most: one more ends it. */
export const SOCKET_CALLS_MAX = 16;
/** With the value "1" in every call. Other pages cannot send it. */
export const CONSOLE_HEADER = "x-holdfast-console";
/** The newest revision that the page has heard of. With it a call may get what others got a moment ago, if that is not older; without it the answer is new. */
export const SEEN_HEADER = "x-holdfast-seen";

/** Of every call that fails. `message` is the server's own text and is to be shown. */
export interface ErrorAnswer {
  /** gRPC's: 3 invalid, 5 not found, 7 not allowed, 8 too much at once (try again), 11 compacted or in the future, 14 no leader or not serving, 16 sign in (again) ... */
  readonly code: number;
  readonly message: string;
  /** One word for programs, such as "compacted", "permission-denied", "console-read-only", "console-busy". Absent below `call/`, as in `/v3/`. */
  readonly reason?: string;
}

/** Name of a call: request and answer. */
export interface ConsoleCalls {
  about: [AboutRequest, AboutAnswer];
  tree: [TreeRequest, TreeAnswer];
  keys: [KeysRequest, KeysAnswer];
  search: [SearchRequest, SearchAnswer];
  history: [HistoryRequest, HistoryAnswer];
  deleted: [DeletedRequest, DeletedAnswer];
  changes: [ChangesRequest, ChangesAnswer];
  activity: [ActivityRequest, ActivityAnswer];
  locks: [LocksRequest, LocksAnswer];
  leases: [LeasesRequest, LeasesAnswer];
  members: [MembersRequest, MembersAnswer];
  series: [SeriesRequest, SeriesAnswer];
  times: [TimesRequest, TimesAnswer];
  storage: [StorageRequest, StorageAnswer];
  access: [AccessRequest, AccessAnswer];
  ticket: [TicketRequest, TicketAnswer];
  writes: [WritesRequest, WritesAnswer];
}

export type ConsoleCall = keyof ConsoleCalls;

interface Answer {
  /** What the answer shows. */
  readonly revision: Int64;
}

interface Page extends Answer {
  readonly next?: Next;
}

// -- who and where: for anybody, also before signing in ---------------------------------------------------------------------------------

export type AboutRequest = Record<string, never>;

export interface AboutAnswer extends Answer {
  /** etcd's version that is spoken, and the cluster's. */
  readonly version: string;
  readonly clusterVersion: string;
  readonly clusterId: Int64;
  readonly member: { readonly id: Int64; readonly name: string; readonly isLearner: boolean };
  /** Absent while there is none. */
  readonly leader?: { readonly id: Int64; readonly name: string };
  /** Below it nothing can be read any more; "-1" when nothing was ever compacted. */
  readonly compactRevision: Int64;
  /** True: the member refuses writes from here (`--console read-only`). */
  readonly readOnly: boolean;
  readonly auth: {
    readonly enabled: boolean;
    /** Who calls, by token or certificate; absent when nobody is signed in, or nobody needs to. */
    readonly user?: string;
    readonly by?: "token" | "certificate";
    /** May do everything; true also while users are not enabled. */
    readonly isRoot: boolean;
  };
  readonly alarms: readonly { readonly member: Int64; readonly alarm: "NOSPACE" | "CORRUPT" | "UNKNOWN" }[];
  readonly limits: { readonly txnOps: number; readonly requestBytes: number };
  /** Any web page that is open in a browser on a machine which reaches this port may read and write here by `/v3/`: no users, and `--cors` at `*`. */
  readonly openToPages: boolean;
  /** The member's clock. */
  readonly now: Time;
}

// -- keys -------------------------------------------------------------------------------------------------------------------------------

export interface TreeRequest {
  /** Default: everything. */
  readonly prefix?: Bytes;
  /** Default "/". "" is refused. */
  readonly separator?: Bytes;
  readonly revision?: Int64;
  /** Folders in an answer: 1 to 1000, default 200. */
  readonly limit?: number;
  readonly from?: Next;
}

export interface TreeAnswer extends Page {
  /** Keys that begin with `prefix`, all of them, the prefix itself included. */
  readonly count: number;
  readonly folders: readonly Folder[];
}

/** The keys that begin with `prefix`, which ends with the separator. */
export interface Folder {
  readonly prefix: Bytes;
  readonly count: number;
  /** `prefix` without its last separator is a key, too. */
  readonly isKey: boolean;
}

export interface KeysRequest {
  /** Default: everything. */
  readonly prefix?: Bytes;
  readonly revision?: Int64;
  /** Where to begin, one of them: the place among the keys of the prefix, from 0 on ... */
  readonly rank?: number;
  /** ... or the first key at or behind this one. Default: the first. */
  readonly key?: Bytes;
  /** 1 to 1000, default 100. */
  readonly limit?: number;
  /** Bytes of each value to send along: 0 to 4096, default 0. */
  readonly valueBytes?: number;
}

/** No `next`: the next page begins at `rank + keys.length`. */
export interface KeysAnswer extends Answer {
  /** Keys that begin with `prefix`. */
  readonly count: number;
  /** The place of the first of `keys`, or where it would be. */
  readonly rank: number;
  readonly keys: readonly KeyRow[];
}

/** A key as some revision left it. */
export interface KeyRow {
  readonly key: Bytes;
  readonly createRevision: Int64;
  readonly modRevision: Int64;
  readonly version: Int64;
  /** Absent: none. */
  readonly lease?: Int64;
  /** Of the whole value, in bytes. */
  readonly size: number;
  /** Its first bytes, if any were asked for, and the answer has no megabyte of values before it. */
  readonly value?: Bytes;
}

export interface SearchRequest {
  /** Part of a key, or with `inValues` of its value; 1 to 1024 bytes. */
  readonly text: Bytes;
  /** Reads the disk, so it is slower by far. Default false. */
  readonly inValues?: boolean;
  readonly prefix?: Bytes;
  /** ASCII letters only. Default false. */
  readonly ignoreCase?: boolean;
  readonly revision?: Int64;
  /** Hits in an answer: 1 to 1000, default 100. */
  readonly limit?: number;
  readonly from?: Next;
}

/** To be asked again with `next` until there is none, or until the user has enough. One search of an address works at a time, the others wait: end those that nobody wants. */
export interface SearchAnswer extends Page {
  readonly keys: readonly Bytes[];
  /** Keys looked at, in all pages so far, and how many there are below the prefix. */
  readonly looked: number;
  readonly count: number;
}

// -- the past ---------------------------------------------------------------------------------------------------------------------------

export interface HistoryRequest {
  readonly key: Bytes;
  /** 1 to 1000, default 100. */
  readonly limit?: number;
  /** Bytes of each value to send along: 0 to 65536, default 0. Whole values: `call/kv/range` at the revision. */
  readonly valueBytes?: number;
  readonly from?: Next;
}

export interface HistoryAnswer extends Page {
  /** Newest first. Nothing from before the compaction, but for what was there at it. */
  readonly changes: readonly KeyChange[];
  readonly compactRevision: Int64;
}

export type KeyChange = KeyPut | KeyDeletion;

export interface KeyPut extends KeyRow {
  readonly type: "put";
  readonly time?: Time;
}

export interface KeyDeletion {
  readonly type: "delete";
  readonly key: Bytes;
  readonly modRevision: Int64;
  readonly time?: Time;
}

export interface DeletedRequest {
  readonly prefix?: Bytes;
  /** Keys in an answer: 1 to 1000, default 100. */
  readonly limit?: number;
  readonly valueBytes?: number;
  /** False leaves out keys that had a lease which is gone, too. Default true. */
  readonly leased?: boolean;
  readonly from?: Next;
}

/** The bin: keys that are deleted now and whose last value can still be read. In order of keys. */
export interface DeletedAnswer extends Page {
  readonly keys: readonly DeletedKey[];
  readonly compactRevision: Int64;
}

export interface DeletedKey {
  /** When it was deleted. */
  readonly revision: Int64;
  readonly time?: Time;
  /** As it was right before: read the whole value with `call/kv/range` at `revision - 1`. */
  readonly last: KeyRow;
  /** It had a lease that is gone: as a rule, it went with it. */
  readonly leaseGone: boolean;
}

export interface ChangesRequest {
  readonly prefix?: Bytes;
  /** Only changes at or below it, or above it. Default: all that are left. */
  readonly upTo?: Int64;
  readonly after?: Int64;
  /** Changes in an answer: 1 to 1000, default 100. One revision is never parted, so there may be more. */
  readonly limit?: number;
  readonly valueBytes?: number;
  /** Default true; without them the answer is cheaper. */
  readonly previousSizes?: boolean;
  readonly from?: Next;
}

export interface ChangesAnswer extends Page {
  /** Newest first; each is one request or transaction. */
  readonly groups: readonly ChangeGroup[];
  readonly compactRevision: Int64;
}

export interface ChangeGroup {
  readonly revision: Int64;
  readonly time?: Time;
  /** At most 1000 of them are listed. */
  readonly changes: readonly (KeyChange & { readonly previousSize?: number })[];
  readonly count: number;
}

export interface ActivityRequest {
  readonly prefix?: Bytes;
  /** Default: from the compaction to now. */
  readonly after?: Int64;
  readonly upTo?: Int64;
  /** 1 to 1000, default 100. */
  readonly bars?: number;
}

/** How many changes fell where: what lies behind the slider. */
export interface ActivityAnswer extends Answer {
  /** Bar `i` is of the revisions in (after + i * width, after + (i + 1) * width]. */
  readonly after: Int64;
  readonly width: number;
  readonly bars: readonly number[];
}

export interface TimesRequest {
  /** When were these? Up to 1000. */
  readonly revisions?: readonly Int64[];
  /** Which revision was the newest then? Up to 1000. */
  readonly times?: readonly Time[];
}

export interface TimesAnswer extends Answer {
  /** In the order of the request; null: not known. By this member's clock. */
  readonly times: readonly (Time | null)[];
  readonly revisions: readonly (Int64 | null)[];
  /** The oldest and newest that are known; absent when none is. */
  readonly oldest?: { readonly revision: Int64; readonly time: Time };
  readonly newest?: { readonly revision: Int64; readonly time: Time };
}

export type WritesRequest = Record<string, never>;

/** What was written by this member's console: by anybody for root, else by who asks. */
export interface WritesAnswer {
  /** Newest first, 200 at most. */
  readonly writes: readonly ConsoleWrite[];
}

export interface ConsoleWrite {
  readonly time: Time;
  /** As gRPC names it: "Put", "DeleteRange", "Txn", "LeaseRevoke" ... */
  readonly action: string;
  /** False also for a transaction whose conditions did not hold. */
  readonly succeeded: boolean;
  /** Of the store behind it. */
  readonly revision?: Int64;
  readonly user?: string;
  readonly address: string;
  /** 20 at most; of a range the first. */
  readonly keys: readonly Bytes[];
  readonly count: number;
}

// -- the socket -------------------------------------------------------------------------------------------------------------------------

export type TicketRequest = Record<string, never>;

/** Opens one socket, once, within ten seconds, in the name of who asked. */
export interface TicketAnswer {
  readonly ticket: string;
}

/** Calls and watches share a socket: `id` is the page's, any number that is not in use. The socket ends when users are enabled or disabled. */
export type SocketRequest = SocketCall | LiveRequest;

/** Any call but `ticket`. It gets one `answer` or one `failure`, also when it is cancelled. */
export interface SocketCall {
  readonly type: "call";
  readonly id: number;
  readonly name: ConsoleCall;
  readonly request: object;
  /** As {@link SEEN_HEADER}. */
  readonly seen?: number | undefined;
}

export type SocketAnswer =
  | { readonly type: "answer"; readonly id: number; readonly answer: object }
  | { readonly type: "failure"; readonly id: number; readonly error: ErrorAnswer }
  | LiveAnswer;

export type LiveRequest =
  | {
      readonly type: "watch";
      readonly id: number;
      readonly prefix: Bytes;
      /** The first revision to count; default: from now on. Changes before now are not told one by one, and not counted where they are compacted. */
      readonly revision?: Int64;
      readonly valueBytes?: number;
    }
  /**
   * What is on the screen, as it was at `revision`: from now on only changes of keys in these ranges [from, to), of which there are four at most, are told. All are counted.
   */
  | { readonly type: "show"; readonly id: number; readonly ranges: readonly (readonly [Bytes, Bytes])[]; readonly revision: Int64 }
  | { readonly type: "cancel"; readonly id: number };

export type LiveAnswer =
  /** It watches; `revision` is the newest. */
  | { readonly type: "watching"; readonly id: number; readonly revision: Int64 }
  /** What happened since the last one, five times a second at most. */
  | {
      readonly type: "changes";
      readonly id: number;
      readonly revision: Int64;
      /** All of them. */
      readonly count: number;
      /** Those that made or deleted a key: without any, all keys are at the places where they were. */
      readonly moves: number;
      /** Oldest first, 200 at most. Of what is shown the last change of each key; else the newest changes. */
      readonly changes: readonly KeyChange[];
      /** There were others that should have been told: what is shown has to be read again. */
      readonly cut: boolean;
    }
  | { readonly type: "ended"; readonly id: number; readonly error?: ErrorAnswer };

// -- locks ------------------------------------------------------------------------------------------------------------------------------

export interface LocksRequest {
  /** Only those whose name begins so. */
  readonly prefix?: Bytes;
  /** 1 to 1000, default 100. */
  readonly limit?: number;
  readonly from?: Next;
}

/** Locks and elections: keys `NAME/LEASE` that hang on that lease. In order of names. */
export interface LocksAnswer extends Page {
  readonly locks: readonly Lock[];
}

export interface Lock {
  /** Without the slash before the id. */
  readonly name: Bytes;
  /** The first holds it, the others wait, in this order. At most 100 are listed. */
  readonly claims: readonly Claim[];
  readonly count: number;
}

export interface Claim {
  readonly key: Bytes;
  readonly lease: Int64;
  readonly createRevision: Int64;
  readonly since?: Time;
  /** Its first 1024 bytes: who it says it is. */
  readonly value: Bytes;
  readonly size: number;
  /** Seconds; `left` is absent when the leader could not be asked. */
  readonly grantedTtl: number;
  readonly left?: number;
}

export interface LeasesRequest {
  /** 1 to 200, default 50. */
  readonly limit?: number;
  readonly from?: Next;
}

/** In the order of their ids, for those who may list leases by `/v3/`. */
export interface LeasesAnswer extends Page {
  /** Of all pages. */
  readonly count: number;
  /** How many stand before the first of these. */
  readonly rank: number;
  readonly leases: readonly LeaseRow[];
}

export interface LeaseRow {
  readonly id: Int64;
  /** Seconds; `left` is absent when the leader could not be asked. */
  readonly grantedTtl: number;
  readonly left?: number;
  /** How many hang on it, and the first 256 bytes of one of them. */
  readonly keys: number;
  readonly key?: Bytes;
}

// -- the cluster ------------------------------------------------------------------------------------------------------------------------

export type MembersRequest = Record<string, never>;

export interface MembersAnswer extends Answer {
  readonly members: readonly MemberRow[];
  /** Those of the member that answers. */
  readonly certificates: readonly CertificateTimes[];
}

export interface CertificateTimes {
  /** Which names the file, such as "--peer-cert-file". */
  readonly flag: string;
  readonly from: Time;
  readonly until: Time;
}

export interface MemberRow {
  readonly id: Int64;
  /** "" until it has started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
  readonly isLeader: boolean;
  /** The one that answers here. */
  readonly isThis: boolean;
  /** Absent: no answer within a second, or {@link MemberRow.problem}. */
  readonly status?: MemberStatus;
  /** Why there is no status. */
  readonly problem?: string;
  /** When it answered this member last; absent: never since this one has started. */
  readonly lastAnswer?: Time;
}

export interface MemberStatus {
  readonly version: string;
  readonly term: Int64;
  readonly raftIndex: Int64;
  readonly appliedIndex: Int64;
  /** Entries that the leader has applied and this one has not; absent without an answer of the leader. */
  readonly behind?: number;
  readonly roundTripMs: number;
  readonly storeBytes: number;
  readonly storeBytesInUse: number;
  /** Absent: no limit. */
  readonly quotaBytes?: number;
  /** Alarms and the like, as `endpoint status` shows them. */
  readonly errors: readonly string[];
}

export interface SeriesRequest {
  /** Only what came after it. */
  readonly after?: Time;
  /** Default: all. */
  readonly names?: readonly SeriesName[];
}

/** Of this member: one reading every five seconds, an hour at most. */
export interface SeriesAnswer extends Answer {
  readonly everyMs: number;
  readonly times: readonly Time[];
  /** Each as long as `times`; null: not known. */
  readonly series: Readonly<Partial<Record<SeriesName, readonly (number | null)[]>>>;
}

/** Per second, in seconds, in bytes, or as it stands. */
export type SeriesName =
  | "writes-per-second"
  | "reads-per-second"
  | "sent-bytes-per-second"
  | "received-bytes-per-second"
  | "fsync-p50-seconds"
  | "fsync-p99-seconds"
  | "commit-p99-seconds"
  | "proposals-pending"
  | "proposals-failed-per-second"
  | "leader-changes"
  | "has-leader"
  | "watchers"
  | "watch-streams"
  | "slow-watchers"
  | "events-per-second"
  | "leases"
  | "keys"
  | "revision"
  | "applied-behind"
  | "event-loop-busy"
  | "memory-bytes"
  | "heap-bytes"
  | "store-bytes"
  | "store-bytes-in-use"
  | "open-files";

export interface StorageRequest {
  readonly prefix?: Bytes;
  readonly separator?: Bytes;
  /** Folders in an answer: 1 to 200, default 50. */
  readonly limit?: number;
  readonly from?: Next;
}

export interface StorageAnswer extends Page {
  readonly storeBytes: number;
  readonly storeBytesInUse: number;
  readonly quotaBytes?: number;
  readonly compactRevision: Int64;
  /** Everything below the prefix. */
  readonly all: Usage;
  readonly folders: readonly (Usage & { readonly prefix: Bytes })[];
}

export interface Usage {
  /** Exact. */
  readonly keys: number;
  /** Keys and values as they are now: estimated from `sampled` keys, drawn evenly; exact if those are all. */
  readonly bytes: number;
  readonly sampled: number;
  /** Changes that are kept although they are not the newest: old versions and deletions. */
  readonly oldVersions: number;
}

// -- rights -----------------------------------------------------------------------------------------------------------------------------

export interface AccessRequest {
  /** Whose; only root may ask for others. Default: who calls. */
  readonly user?: string;
  /** May they read and write this key (or, with `rangeEnd` as in `/v3/`, all of this range)? */
  readonly key?: Bytes;
  readonly rangeEnd?: Bytes;
}

export interface AccessAnswer extends Answer {
  readonly enabled: boolean;
  /** Absent while users are not enabled and none was named. */
  readonly user?: string;
  readonly isRoot: boolean;
  readonly roles: readonly string[];
  /** What the roles allow, each in the form of `/v3/`: `rangeEnd` "" is one key, a zero byte ("AA==") everything from `key` on. */
  readonly ranges: readonly {
    readonly role: string;
    readonly type: "READ" | "WRITE" | "READWRITE";
    readonly key: Bytes;
    readonly rangeEnd: Bytes;
  }[];
  /** If a key was asked for: `role` is the one that allows it alone; absent when it takes several together, or root. */
  readonly read?: { readonly allowed: boolean; readonly role?: string };
  readonly write?: { readonly allowed: boolean; readonly role?: string };
}
