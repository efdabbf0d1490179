/** The data that the workload writes and the checks read. */
import { Collection, Counter, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, json } from "../../../src/client/index.ts";

/**
 * Every process watches these prefixes. The load writes to `busy/`. The scenario writes to `rare/`
 * after each step, and to `quiet/` only in the first and the last one. No key is written twice.
 */
export const WATCHED = ["busy/", "rare/", "quiet/"] as const;
/** A job's `finish` writes the job's value as a key below this prefix. */
export const DONE = "done/";
/** Every process keeps adding keys below this prefix, whose limit rises before each step. */
export const LIMITED = "limited/";

export interface User {
  readonly id: string;
  readonly email: string;
  readonly team: string;
  /** The ID of the call that wrote this version. */
  readonly call: string;
}

export const USER_INDEXES = {
  email: { unique: true, key: "email" },
  team: { key: "team" },
} as const;

export const usersOf = (client: EtcdClient): Collection<User, string, typeof USER_INDEXES> =>
  new Collection(client, "users", { codec: json<User>(), id: (user) => user.id, indexes: USER_INDEXES });
export const counterOf = (client: EtcdClient): Counter => new Counter(client, "counter");
export const queueOf = (client: EtcdClient): WorkQueue => new WorkQueue(client, "jobs");
