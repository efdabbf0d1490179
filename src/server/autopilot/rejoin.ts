/**
 * Turns a member that autopilot has replaced into a standby. The member keeps running on its data
 * until the leader has added it under a new id. It then writes a healing marker with that id and
 * stops. The next start moves the data aside and is healed like any member without data
 * (docs/internals/adr/0004-healing.md), which also makes a crash at any point safe.
 */
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, NO_MEMBER } from "../../base/ids.ts";
import type { Member } from "../member.ts";
import { ServerFailedError } from "../server-failed.ts";
import { dataPathsOf } from "../start/directories.ts";
import { nextAttempt } from "../start/heal.ts";
import { writeHealMarker } from "../start/heal-marker.ts";
import { type Identity, identityFromJson } from "../start/identity-file.ts";
import { type PostStandby, StandbyClient } from "./standby-request.ts";

/** What clients get until the restart. They may retry at another member. */
export class RejoiningError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    super("rejoining", GrpcCode.Unavailable, "holdfast: autopilot replaced this member; it is restarting as a standby", options);
    this.name = "RejoiningError";
  }
}

/**
 * Rounds without a leader, after which a member checks whether it was removed. The members that it
 * knows may have been replaced too, and then none of them reports the removal.
 */
const CHECK_EVERY = 10;

export class Rejoin {
  readonly #member: Member;
  readonly #client: StandbyClient;
  /** Stops the member as removed. Defined once it knows of its removal. */
  #giveUp: (() => void) | undefined;
  #roundsAlone = 0;
  #requesting = false;

  constructor(member: Member, post: PostStandby) {
    this.#member = member;
    this.#client = new StandbyClient({ ...member.deps, config: member.config, post });
  }

  onRemoved(giveUp: () => void): void {
    this.#giveUp = giveUp;
    this.#request();
  }

  round(): void {
    const { consensus, transport } = this.#member;
    const { leader, isLeader } = consensus.driver;
    const hasLeader = isLeader || (leader !== NO_MEMBER && transport.activeSince(leader) !== undefined);
    this.#roundsAlone = hasLeader ? 0 : this.#roundsAlone + 1;
    if (this.#giveUp !== undefined || this.#roundsAlone >= CHECK_EVERY) this.#request();
  }

  #request(): void {
    if (this.#requesting) return;
    this.#requesting = true;
    const done = (): void => {
      this.#requesting = false;
    };
    // It rejects only when the member is closed.
    this.#requestOnce().then(done, done);
  }

  async #requestOnce(): Promise<void> {
    const member = this.#member;
    const { driver, guard } = member.consensus;
    const urls = [
      ...member.state.membership.list().flatMap(({ peerUrls }) => peerUrls),
      ...member.booted.peers.flatMap(({ urls }) => urls),
    ];
    const response = await this.#client.request(urls, {
      memberId: hexId(member.memberId),
      clusterId: hexId(member.clusterId),
      commitIndex: driver.commit,
      stamp: JSON.stringify({ history: guard.history }),
    });
    if (member.shutdown.stopped !== undefined) return;
    const known = typeof response === "object" ? response : undefined;
    if (known?.outcome === "admitted") this.#restartAs(identityFromJson(known.identity));
    else if (this.#giveUp === undefined) {
      if (known?.outcome !== "wait" || !known.fromLeader) this.#roundsAlone = 0;
    } else if (known?.outcome === "rejected" || response === "unsupported") {
      member.deps.logger.warn({ reason: known?.reason ?? "the other members do not run autopilot" }, "not rejoining as a standby");
      this.#giveUp();
    } else this.#client.logWaiting(known?.reason ?? "no member has responded");
  }

  #restartAs(identity: Identity): void {
    const { shutdown, config, deps, memberId } = this.#member;
    const reason = `autopilot replaced member ${hexId(memberId)}; it rejoins as the standby ${hexId(identity.memberId)}`;
    const paths = dataPathsOf(config);
    const marking = nextAttempt(deps.disk, paths, "replaced")
      .then((attempt) => writeHealMarker(deps.disk, paths.member, { identity, reason, attempt, phase: "set-aside", aside: "replaced" }))
      // The next instance is admitted again, under the same id.
      .catch((error: unknown) => deps.logger.warn({ error: String(error) }, "failed to record the new member id"));
    shutdown.waitForMarker(marking);
    shutdown.fail(new ServerFailedError("replaced", reason));
  }
}
