/**
 * The folders that hold the state of a work queue's jobs. The client, the member's metrics and
 * admission control, the console and `restore-prefix` all read this table.
 * `client/jobs/layout.ts` describes how a job moves between the folders.
 */

export type State = "active" | "dead" | "delayed" | "waiting";

export interface JobFolder {
  readonly name: string;
  readonly kind: "keyless" | "keyed" | "ordered";
  /** "by-time": a job is delayed until its due time, and then waiting. */
  readonly state: State | "by-time";
  /** The segments of a key between the folder and the job's ID. */
  readonly segments: readonly ("position" | "place" | "line" | "worker")[];
}

/** Within a kind and a state, the folders are in the order in which their jobs run. */
const TABLE = {
  ready: { name: "ready", kind: "keyless", state: "by-time", segments: ["position"] },
  active: { name: "active", kind: "keyless", state: "active", segments: ["worker"] },
  dead: { name: "dead", kind: "keyless", state: "dead", segments: [] },
  waiting: { name: "waiting", kind: "keyed", state: "waiting", segments: ["line", "position"] },
  timed: { name: "timed", kind: "keyed", state: "by-time", segments: ["position", "line"] },
  activeKeyed: { name: "active-keyed", kind: "keyed", state: "active", segments: ["worker", "line"] },
  deadKeyed: { name: "dead-keyed", kind: "keyed", state: "dead", segments: [] },
  waitingOrdered: { name: "waiting-ordered", kind: "ordered", state: "waiting", segments: ["line", "place"] },
  unsorted: { name: "unsorted", kind: "ordered", state: "waiting", segments: ["position", "line"] },
  timedOrdered: { name: "timed-ordered", kind: "ordered", state: "delayed", segments: ["position", "line"] },
  activeOrdered: { name: "active-ordered", kind: "ordered", state: "active", segments: ["worker", "line"] },
  deadOrdered: { name: "dead-ordered", kind: "ordered", state: "dead", segments: [] },
} as const satisfies Record<string, JobFolder>;

export const FOLDERS: Readonly<Record<keyof typeof TABLE, JobFolder>> = TABLE;
export const JOB_FOLDERS: readonly JobFolder[] = Object.values(FOLDERS);
const BY_NAME = new Map(JOB_FOLDERS.map((folder) => [folder.name, folder]));

/** The other keys of a queue that are used outside the client. */
export const QUEUE_KEYS = {
  jobs: "jobs/",
  due: "due/",
  taken: "taken/",
  workers: "workers/",
  givenUp: "given-up/",
  paused: "suspended",
  failures: "failures",
  totals: "added/completed",
} as const;

/** A position begins with a due time. A place is a revision, a dash and a position. */
export const TIME_DIGITS = 15;
export const REVISION_DIGITS = 16;

export function folderNamed(name: string): JobFolder | undefined {
  return BY_NAME.get(name);
}

/** Whether the later jobs of a line wait for a job in this folder, although it is not running. */
export function blocksLine({ kind, state }: JobFolder): boolean {
  return kind === "ordered" && (state === "delayed" || state === "dead");
}

/** Whether a job in this folder waits for a worker or for its due time. */
export function isReady({ state }: JobFolder): boolean {
  return state !== "active" && state !== "dead";
}

/** Checks the field `line` of a dead job's record, which any client can write. */
export function asLine(line: unknown): string | undefined {
  return typeof line === "string" && /^[\w\-.!~*'()%]+$/.test(line) ? line : undefined;
}

/** Formats Unix milliseconds so that keys sort by time. */
export function sortableTime(ms: number): string {
  return String(Math.floor(ms)).padStart(TIME_DIGITS, "0");
}

/** The place of an ordered job that `revision` has added. */
export function placeAt(revision: number, position: string): string {
  return `${String(revision).padStart(REVISION_DIGITS, "0")}-${position}`;
}

/** The due time in a key of a folder that {@link isReady}, given the segments after the folder. */
export function dueAtIn({ segments }: JobFolder, values: readonly string[]): number {
  const place = segments.indexOf("place");
  const text = place < 0 ? values[segments.indexOf("position")] : values[place]?.slice(REVISION_DIGITS + 1);
  return Number(text?.slice(0, TIME_DIGITS));
}
