/** Applies log entries to a state offline, as a running member would. */
import type { LogIndex, MemberId, Revision } from "../../../base/ids.ts";
import { changeConf, type Entry, isProblem } from "../../../raft/index.ts";
import type { State } from "../../../server/state/state.ts";
import { type ApplySinks, StateMachine } from "../../../server/state/state-machine.ts";

/** The position up to which a state is known to be committed. */
export interface Certainty {
  readonly index: LogIndex;
  readonly revision: Revision;
}

/**
 * An entry could not be applied. The state is partly changed and must be discarded. The earlier
 * entries can be applied to a fresh copy.
 */
export class ReplayStoppedError extends Error {
  readonly index: LogIndex;

  constructor(index: LogIndex, cause: unknown) {
    super(`entry ${index} cannot be applied: ${Error.isError(cause) ? cause.message : String(cause)}`, { cause });
    this.name = "ReplayStoppedError";
    this.index = index;
  }
}

/**
 * Applies `batches`, which must follow the state's applied index. An entry is certain if the log
 * records it as committed, or if this member was the only voter.
 * @throws ReplayStoppedError, the log's and the store's errors
 */
export async function replay(
  state: State,
  batches: AsyncIterable<readonly Entry[]>,
  options: { readonly memberId: MemberId | undefined; readonly committed: LogIndex; readonly defer: (fn: () => void) => void },
): Promise<Certainty> {
  const machine = new StateMachine({ sinks: sinksOf(state), nowMs: () => 0, quotaBytes: Number.POSITIVE_INFINITY });
  let certain: Certainty = { index: state.appliedIndex, revision: state.store.revision };
  for await (const batch of batches) {
    for (const entry of batch) {
      const isCertain = certain.index === entry.index - 1 && (entry.index <= options.committed || decidesAlone(state, options.memberId));
      try {
        machine.execute(state, [entry], machine.decode([entry]));
      } catch (error) {
        throw new ReplayStoppedError(entry.index, error);
      }
      if (isCertain) certain = { index: entry.index, revision: state.store.revision };
    }
    if (!state.writer.applyMayProceed) await state.writer.drained();
    await new Promise<void>(options.defer);
  }
  await state.writer.idle();
  return certain;
}

/**
 * True if this member is the only voter. All its entries are then committed, regardless of the
 * stored commit index.
 */
export function decidesAlone({ confState }: State, memberId: MemberId | undefined): boolean {
  const [voter] = confState.voters;
  return confState.voters.length === 1 && confState.votersOutgoing.length === 0 && (memberId === undefined || voter === memberId);
}

/** There are no waiters or watchers offline. Only the Raft configuration is maintained. */
function sinksOf(state: State): ApplySinks {
  const nothing = (): void => undefined;
  return {
    takeWaiter: () => undefined,
    isAwaited: () => false,
    onConfChange: (change) => {
      const next = change === undefined ? state.confState : changeConf(state.confState, change);
      return isProblem(next) ? state.confState : next;
    },
    onEvents: nothing,
    onManyEvents: () => Promise.resolve(),
    onMembersChanged: nothing,
    onTermStart: nothing,
    onCompacted: nothing,
    onLeaseRevoked: nothing,
    onAlarmsChanged: nothing,
    onClusterVersion: nothing,
    onQuotaExceeded: nothing,
    onMemberAttributes: nothing,
    onLogin: nothing,
    onTokensVoid: nothing,
  };
}
