/**
 * Detects a second cluster that was bootstrapped by mistake. That happens if new members are only
 * added to `--initial-cluster`, and first start while the existing member is down. They notice when
 * it returns.
 *
 * Invariant: this check stops only a cluster that has never held data. Any other one keeps
 * serving, and is reported in the log and by doctor.
 */
import type { ClusterId, MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { clusterIdOf } from "../config/ids.ts";
import { ServerFailedError } from "../failures/server-failed.ts";
import type { State } from "../state/state.ts";
import { parseStamp } from "./history-identity.ts";
import { isEmptyState } from "./new-identity.ts";

export interface SecondClusterOptions {
  readonly clusterId: ClusterId;
  readonly logger: Logger;
  state(): State;
  onFatal(error: ServerFailedError): void;
}

export class SecondClusterDetector {
  readonly #options: SecondClusterOptions;
  readonly #found = new Set<MemberId>();

  constructor(options: SecondClusterOptions) {
    this.#options = options;
  }

  /** The founders that were found in another cluster, until they start in this one or are removed. */
  get foreignFounders(): MemberId[] {
    return [...this.#found].filter((id) => this.#options.state().membership.get(id)?.name === "");
  }

  /** A member of another cluster responds at the URL of `peer`. */
  onOtherCluster(peer: MemberId, stamp: string): void {
    const { clusterId, logger, state, onFatal } = this.#options;
    const { membership } = state();
    const record = membership.get(peer);
    // A responder that never had a quorum may be the misconfigured one.
    if (this.#found.has(peer) || record?.name !== "" || parseStamp(stamp)?.history?.settled !== true) return;
    const hasOnlyFounders = clusterIdOf(membership.list().map(({ id }) => id)) === clusterId;
    if (!hasOnlyFounders) return;
    this.#found.add(peer);
    const reason = `cluster ID mismatch: --initial-cluster names ${record.peerUrls.join(",")}, which already belongs to another cluster`;
    const steps = 'with "member add", and start it with an empty data directory and --initial-cluster-state existing';
    if (isEmptyState(state())) {
      onFatal(new ServerFailedError("other-history", `${reason}, so this member has founded a second, empty one. Add it ${steps}`));
      return;
    }
    const advice = `Stop the clients and save a snapshot of each cluster. Keep the one with the right data. Add each other member ${steps}`;
    logger.error({ reason, advice }, "this member has founded a second cluster, which holds data; both clusters accept writes");
  }
}
