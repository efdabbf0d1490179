/** Proposes changes to the replicated state, on behalf of a client or of the member itself. */
import * as api from "../../api/index.ts";
import { encodeMemberChange, type MemberChange, type MemberRecord } from "../../api/member-change.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { type ConfChange, encodeConfChange } from "../../raft/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServerConfig } from "../config/config.ts";
import type { Proposals } from "../consensus/proposals.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import { type RaftRequest, raftRequest } from "../consensus/raft-request.ts";
import type { State } from "../state/state.ts";
import type { MembersResult } from "../state/state-machine.ts";
import type { Access } from "./access.ts";

export interface WritesOptions {
  readonly config: Pick<ServerConfig, "urgentRevocations">;
  readonly logger: Logger;
  readonly proposals: Proposals;
  readonly driver: Pick<RaftDriver, "proposeConfChange">;
  readonly access: Access;
  state(): State;
}

export class Writes {
  readonly #options: WritesOptions;

  constructor(options: WritesOptions) {
    this.#options = options;
  }

  /**
   * In the caller's name; checked again when it is applied. Rejects with invalid-auth-token before
   * anything is proposed.
   */
  propose<Result>(request: RaftRequest, context: CallContext): Promise<Result> {
    const { access, proposals } = this.#options;
    return access.enabled ? this.#proposeAs(request, context) : proposals.submit(request, context, this.#urgencyOf(request));
  }

  /** `mayPropose` is checked before every attempt to append the change. */
  async proposeMemberChange(
    wanted: Omit<MemberChange, "requestId">,
    context: CallContext,
    mayPropose: () => boolean = () => true,
  ): Promise<readonly MemberRecord[]> {
    const { membership } = this.#options.state();
    const change = wanted.action === "promote" ? membership.promotionOf(wanted.member) : wanted;
    const result = await this.#options.proposals.submitWith<MembersResult>(context, (id) => {
      const steps: ConfChange["steps"] = [{ kind: confChangeKind(change), memberId: change.member.id }];
      const confChange: ConfChange = { steps, context: encodeMemberChange({ ...change, requestId: id }) };
      return {
        bytes: encodeConfChange(confChange).byteLength,
        propose: () => (mayPropose() ? this.#options.driver.proposeConfChange(confChange) : "pending"),
      };
    });
    return result.members;
  }

  raiseCorrupt(member: MemberId): void {
    const { logger } = this.#options;
    if (this.#hasAlarm(api.AlarmType.CORRUPT, member)) return;
    this.#raise(api.AlarmType.CORRUPT, member).catch((error: unknown) => {
      // The next round finds it again.
      logger.warn({ error: String(error), "member-id": hexId(member) }, "failed to raise the CORRUPT alarm");
    });
  }

  async #proposeAs<Result>(request: RaftRequest, context: CallContext): Promise<Result> {
    const caller = await this.#options.access.identify(context);
    if (caller !== undefined) {
      context.flow?.setUser(caller.username);
      request.username = caller.username;
      // Treat an invalid revision as outdated.
      request.authRevision = caller.revision < 0 ? 1 : caller.revision;
    }
    return this.#options.proposals.submit(request, context, this.#urgencyOf(request));
  }

  #urgencyOf({ kind }: RaftRequest): "usual" | "urgent" {
    return kind === "lease-revoke" && this.#options.config.urgentRevocations === true ? "urgent" : "usual";
  }

  #hasAlarm(alarm: api.AlarmType, member: MemberId): boolean {
    return this.#options
      .state()
      .alarms.list(alarm)
      .some(({ memberId }) => memberId === member);
  }

  #raise(alarm: api.AlarmType, memberId: MemberId): Promise<unknown> {
    const body = api.AlarmRequest.create({ action: api.AlarmAction.ACTIVATE, memberId, alarm });
    return this.#options.proposals.submit(raftRequest("alarm", body), {});
  }
}

function confChangeKind(change: Omit<MemberChange, "requestId">): ConfChange["steps"][number]["kind"] {
  switch (change.action) {
    case "add":
      return change.member.isLearner ? "add-learner" : "add-voter";
    case "promote":
      return "add-voter";
    case "update":
      return change.vote === undefined ? "update" : change.vote ? "add-voter" : "add-learner";
    case "remove":
      return "remove";
    default:
      return change.action satisfies never;
  }
}
