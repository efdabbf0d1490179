/** What changes below a prefix, for a live view: each change as it is applied, and how many there were where they have not been seen one by one. */
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { addAbortListener, removeAbortListener } from "../../base/abort-listeners.ts";
import type { KeyString } from "../../base/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { endOfPrefix } from "../../base/range-end.ts";
import type { Tap } from "../../watch/index.ts";
import type { ConsoleContext, Follower } from "./console.contract.ts";
import { type ConsoleCore, Reader } from "./console-core.ts";
import type { Gate } from "./gate.ts";
import { looking } from "./looking.ts";

/** Each is asked about every change. */
const FOLLOWERS_MAX = 256;

/** As `ConsoleService.follow`, but it rejects with whatever went wrong. Counting what was missed passes `gate`. */
export async function follow(core: ConsoleCore, gate: Gate, follower: Follower, context: ConsoleContext): Promise<never> {
  const { signal } = context;
  const { taps } = core.member.hub;
  const from = follower.prefix;
  const to = endOfPrefix(from);
  (await Reader.of(core, context)).require(from, to);
  // It may have stopped while the token was looked up.
  core.member.admit(context, { learnerMay: true });
  if (signal?.aborted === true) throw abortError(signal);
  if (taps.size >= FOLLOWERS_MAX) throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many live views; try again");

  let end: (reason: unknown) => void = () => undefined;
  const ended = new Promise<never>((_, reject) => {
    end = reject;
  });
  const missed = (after: number, upTo: number): void => {
    const counted = gate.pass(context.caller, signal, () => changesIn(core, context, { from, to, after, upTo }));
    counted.then(({ count, isWhole }) => void ((count > 0 || !isWhole) && follower.missed(upTo, count)), end);
  };
  const tap: Tap = { from, to, hear: follower.hear, missed, ended: () => end(rpcError("server-stopped")) };
  const leave = (): void => end(abortError(signal as AbortSignal));
  taps.add(tap);
  addAbortListener(signal, leave);
  try {
    follower.began(taps.revision);
    if (follower.after !== undefined && follower.after < taps.revision) missed(follower.after, taps.revision);
    return await ended;
  } finally {
    taps.remove(tap);
    removeAbortListener(signal, leave);
  }
}

interface Stretch {
  readonly from: KeyString;
  readonly to: KeyString;
  readonly after: number;
  readonly upTo: number;
}

/** Not whole where a compaction has taken some. */
function changesIn(
  core: ConsoleCore,
  context: ConsoleContext,
  { from, to, after, upTo }: Stretch,
): Promise<{ readonly count: number; readonly isWhole: boolean }> {
  return looking(core, context, undefined, async (look) => {
    const [count = 0] = await look.activity(from, to, { after, upTo }, upTo - after);
    return { count, isWhole: look.compacted <= after };
  });
}
