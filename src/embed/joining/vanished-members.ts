/**
 * Finds a member that a new replica replaces under another address, as in a Kubernetes Deployment.
 * A cluster of three with a dead voter accepts no new member, so the new replica removes it first.
 * That does not lower fault tolerance, because the member is already down. If it does return, it
 * joins again as a new member.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { FetchedCluster } from "../../peer/index.ts";
import type { OtherMembers } from "./other-members.ts";

/** Long enough for a member that restarted at another address to update the membership. */
const GONE_MS = 10_000;

interface Dependencies {
  readonly others: Pick<OtherMembers, "version">;
  readonly clock: Clock;
}

export class VanishedMembers {
  readonly #deps: Dependencies;
  #silentSinceMs = new Map<MemberId, number>();
  #chosen: MemberId | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /**
   * A member that has been absent from `listed` and silent in every call for `GONE_MS`. It is
   * always the same one, so a replica with a broken network cannot remove one after another.
   */
  async among(members: FetchedCluster["members"], listed: readonly string[], signal: AbortSignal): Promise<MemberId | undefined> {
    const { others, clock } = this.#deps;
    const unlisted = members.filter(({ peerUrls }) => !peerUrls.some((url) => listed.includes(url)));
    const responses = await Promise.all(unlisted.map(({ peerUrls }) => Promise.all(peerUrls.map((url) => others.version(url, signal)))));
    const silent = unlisted.filter((_, at) => responses[at]?.every((response) => response === undefined));
    const nowMs = clock.monotonicMs();
    this.#silentSinceMs = new Map(silent.map(({ id }) => [id, this.#silentSinceMs.get(id) ?? nowMs]));
    const gone = [...this.#silentSinceMs].filter(([, sinceMs]) => nowMs - sinceMs >= GONE_MS).map(([id]) => id);
    this.#chosen ??= gone[0];
    return gone.find((id) => id === this.#chosen);
  }
}
