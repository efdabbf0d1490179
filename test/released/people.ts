/** The collection that samples and rolling upgrades use, for the client of any release. */
import type * as Concurrency from "../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../src/client/index.ts";

export interface Person {
  readonly tenant: string;
  readonly number: number;
  readonly email?: string;
  readonly team: string;
  readonly score: number;
}

const PATHS = { email: { unique: true, key: "email" }, team: { key: ["team", "score"] } } as const;
/** The same indexes, as releases up to 0.10.0 declare them. */
const FUNCTIONS = { email: { unique: true, key: ({ email }: Person) => email }, team: { key: ({ team, score }: Person) => [team, score] } };

export function peopleOf(release: Pick<typeof Concurrency, "Collection">, client: EtcdClient) {
  try {
    return open(release, client, PATHS);
  } catch {
    return open(release, client, FUNCTIONS as never);
  }
}

function open({ Collection }: Pick<typeof Concurrency, "Collection">, client: EtcdClient, indexes: typeof PATHS) {
  return new Collection(client, "people", {
    codec: {
      encode: (person: Person) => new TextEncoder().encode(JSON.stringify(person)),
      decode: (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes)) as Person,
    },
    id: ({ tenant, number }) => [tenant, number] as const,
    indexes,
  });
}

/** The sample's records, in the order of their IDs. Their keys have escapes, signs and fractions. */
export const PEOPLE = {
  ann: { tenant: "shop/a b", number: 2, email: "ann@example.test", team: "web", score: 0.5 },
  bob: { tenant: "shop/a b", number: 10, email: "böb/x@example.test", team: "web", score: -1.25 },
  withoutEmail: { tenant: "zoo", number: -1, team: "web", score: 30 },
  expiring: { tenant: "zoo", number: 1, email: "guest@example.test", team: "ops", score: 1 },
} as const satisfies Record<string, Person>;
