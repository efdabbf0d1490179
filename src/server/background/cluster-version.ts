/** The first leader of a cluster proposes the cluster version. */

import * as api from "../../api/index.ts";
import { CLUSTER_VERSION } from "../../api/versions.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Parts } from "../member/parts.ts";
import type { Peers } from "../member/peers.ts";
import { firstVersion } from "./first-version.ts";

export interface DeciderParts extends Parts<"shutdown" | "consensus"> {
  readonly peers: Peers;
}

const RETRY_MS = 4000;

export class ClusterVersionDecider {
  readonly #member: DeciderParts;
  #deciding: Promise<void> | undefined;

  constructor(member: DeciderParts) {
    this.#member = member;
  }

  /** The last attempt, if there was one. Never rejects. */
  get deciding(): Promise<void> | undefined {
    return this.#deciding;
  }

  /** Called when this member has applied the first entry of the term that it leads. */
  decideIfUnset(): void {
    const { state, deps, timers, shutdown } = this.#member;
    if (state.clusterVersion !== undefined) return;
    const { driver } = this.#member.consensus;
    const { term } = driver;
    this.#deciding = this.#decide().catch((error: unknown) => {
      deps.logger.debug({ error: String(error) }, "failed to set cluster version");
      if (shutdown.stopped !== undefined) return;
      timers.after(RETRY_MS, () => {
        if (driver.isLeader && driver.term === term) this.decideIfUnset();
      });
    });
  }

  async #decide(): Promise<void> {
    const member = this.#member;
    const ver = member.peers.amongEtcd ? await firstVersion(member.peers.reportedVersions()) : CLUSTER_VERSION;
    if (member.state.clusterVersion !== undefined) return;
    await member.consensus.proposals.submit(raftRequest("cluster-version-set", api.ClusterVersionSetRequest.create({ ver })), {});
  }
}
