/** The settings that `holdfast join` and `joinCluster` have in common. */

import type { ReplicaConfig } from "../../add-ons/joining/index.ts";
import type { Credentials } from "../../client/index.ts";

export interface ClusterToJoin extends Pick<ReplicaConfig, "dns" | "knownCluster" | "impliesMinVoters"> {
  readonly bootstrap?: boolean | undefined;
  readonly maxVoters?: number | undefined;
  readonly ephemeral?: boolean | undefined;
  readonly isStandalone?: boolean;
  /** The peer URLs of the founders. Empty with `dns`, and for a store that one machine uses. */
  readonly founders: readonly string[];
  /** Default: the DNS name. */
  readonly serviceNames?: readonly string[] | undefined;
  /** Root's credentials, for a cluster that admits members only through the member API. */
  readonly credentials?: Credentials | undefined;
}

/** What is wrong with a limit for the voters, if anything is. */
export function maxVotersProblem(value: unknown): string | undefined {
  return [3, 5, 7, 9].includes(value as number) ? undefined : `must be 3, 5, 7 or 9, not ${JSON.stringify(value)}`;
}
