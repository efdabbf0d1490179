/** Replays the store's history, and checks each booking against its job at every revision. */

import type { EtcdClient, WatchEvent } from "../../../src/client/index.ts";
import { jobKeyOf } from "../../../src/layouts/undo-rule.ts";
import { check } from "./checks.ts";

const END = "end";

/** The value of `bookings/<id>`. The booking's job has the same ID. */
export interface Booking {
  readonly value: string;
  readonly dueAt: number;
}

/** What the handlers have seen. A token is the revision of a claim. */
export interface Sightings {
  /** The tokens with which handlers have started, by ID. */
  readonly started: Map<string, number[]>;
  /** `<id> <token>` of each `finish` that has resolved. */
  readonly finished: Set<string>;
}

class Replay {
  readonly states = new Set<string>();
  booking: Booking | undefined;
  payload: string | undefined;
  changedAt = 0;
  giveUps = 0;
  releases = 0;
}

/** Call it when the queue is idle. */
export async function checkChanges(client: EtcdClient, { started, finished }: Sightings): Promise<void> {
  const replays = new Map<string, Replay>();
  const unconfirmed = new Set(finished);
  await client.put(END, "", { retry: "always" });
  for await (const batch of client.watch("", { prefix: true, fromRevision: 1 })) {
    const idOf = ({ key }: WatchEvent): string => key.slice(key.lastIndexOf("/") + 1);
    for (const events of Map.groupBy(batch.events, (event) => `${event.revision} ${idOf(event)}`).values()) {
      const id = idOf(events[0] as WatchEvent);
      const replay = replays.get(id) ?? new Replay();
      replays.set(id, replay);
      apply(id, replay, events, started.get(id) ?? [], unconfirmed);
    }
    if (replays.has(END)) break;
  }
  check(unconfirmed.size === 0, `finish resolved without a commit: ${[...unconfirmed]}`);
  for (const [id, { giveUps, releases }] of replays)
    check(releases === giveUps, `onGiveUp was lost: ${id} was given up ${giveUps} times, and released ${releases} times`);
}

/** @param events those of one revision and one ID */
function apply(id: string, job: Replay, events: readonly WatchEvent[], tokens: readonly number[], unconfirmed: Set<string>): void {
  const now = events[0]?.revision ?? 0;
  const at = `${id} at revision ${now}`;
  const hadPayload = job.payload !== undefined;
  let isChanged = false;
  for (const event of events) {
    const { key, revision } = event;
    const value = event.type === "put" ? event.kv.value : undefined;
    const role = jobKeyOf(key)?.role;
    if (key.startsWith("bookings/")) [job.booking, job.changedAt, isChanged] = [value && JSON.parse(value), revision, true];
    else if (key.startsWith("released/")) job.releases += 1;
    else if (key.startsWith("done/")) {
      const [token, ran] = String(value).split(" ");
      check(ran === job.booking?.value && Number(token) > job.changedAt, `${at}: the old job has finished after a change`);
      unconfirmed.delete(`${id} ${token}`);
    } else if (role === "jobs") job.payload = value;
    else if (role !== undefined && role !== "due") {
      if (value === undefined) job.states.delete(key);
      else job.states.add(key);
      if (value !== undefined && role === "dead") job.giveUps += 1;
      if (value !== undefined && role === "active")
        check(JSON.parse(value).dueAt >= (job.booking?.dueAt ?? 0), `${at}: the job has kept its old due time`);
    }
  }
  check(job.states.size === (job.payload === undefined ? 0 : 1), `${at}: a change raced with a claim, and left [${[...job.states]}]`);
  check(job.releases <= job.giveUps, `${at}: onGiveUp has committed twice`);
  if (isChanged) check(job.payload === job.booking?.value, `${at}: the booking and its job differ`);
  else if (hadPayload && job.payload === undefined)
    check(
      tokens.some((token) => token > job.changedAt && token < now),
      `${at}: the changed job was acknowledged without a run`,
    );
}
