/**
 * Feeds a live view with the changes under a prefix. Changes are delivered as they are applied.
 * Those that could not be delivered individually are counted.
 */
import { abortError, rpcError } from "../../../api/rpc-errors.ts";
import type { Permissions } from "../../../auth/index.ts";
import { addAbortListener, removeAbortListener } from "../../../base/async/abort-listeners.ts";
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { Subscriber } from "../../../server/services/subscriptions.ts";
import type { Tap } from "../../../watch/index.ts";
import type { ChangeSubscriber, ConsoleContext } from "../console.contract.ts";
import { withReadView } from "./call-budget.ts";
import type { ConcurrencyLimiter } from "./concurrency-limiter.ts";
import { type ConsoleCore, Reader } from "./console-core.ts";

/** Bounded because every change is matched against every subscriber. */
const FOLLOWERS_MAX = 256;
const FIRST_KEY = "\0" as KeyString;

/**
 * Implements `ConsoleService.follow`, without converting errors. Counting missed changes is subject
 * to `limiter`.
 */
export async function follow(
  core: ConsoleCore,
  limiter: ConcurrencyLimiter,
  subscriber: ChangeSubscriber,
  context: ConsoleContext,
): Promise<never> {
  const { signal } = context;
  const { taps } = core.member.hub;
  const from = subscriber.prefix;
  const to = endOfPrefix(from);
  const { access } = core.member;
  const { caller } = await Reader.of(core, context);
  // The permissions may have changed since the lookup, and only later changes reach `restrict`.
  const denialBy = (permissions: Permissions): EtcdError | undefined => permissions.readDenial(from === "" ? FIRST_KEY : from, to);
  const denial = denialBy(access.userPermissions(caller));
  if (denial !== undefined) throw denial;
  // The member may have stopped during the token lookup.
  core.member.requireServing(context, { learnerMay: true });
  if (signal?.aborted === true) throw abortError(signal);
  if (taps.size >= FOLLOWERS_MAX) throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many live views; try again");

  let end: (reason: unknown) => void = () => undefined;
  const ended = new Promise<never>((_, reject) => {
    end = reject;
  });
  const missed = (after: number, upTo: number): void => {
    const counted = limiter.pass(context.caller, signal, () => changesIn(core, context, { from, to, after, upTo }));
    counted.then(({ count, isWhole }) => void ((count > 0 || !isWhole) && subscriber.missed(upTo, count)), end);
  };
  const tap: Tap = { from, to, hear: subscriber.onChange, missed, ended: () => end(rpcError("server-stopped")) };
  const leave = (): void => end(abortError(signal as AbortSignal));
  const permitted: Subscriber = {
    username: () => caller?.username ?? access.usernameWithoutToken(context),
    restrict: (permissions) => {
      const lost = denialBy(permissions);
      if (lost === undefined) return;
      // The next events come before `ended` settles.
      taps.remove(tap);
      end(lost);
    },
  };
  taps.add(tap);
  access.subscriptions.add(permitted);
  addAbortListener(signal, leave);
  try {
    subscriber.began(taps.revision);
    if (subscriber.after !== undefined && subscriber.after < taps.revision) missed(subscriber.after, taps.revision);
    return await ended;
  } finally {
    taps.remove(tap);
    access.subscriptions.delete(permitted);
    removeAbortListener(signal, leave);
  }
}

interface Stretch {
  readonly from: KeyString;
  readonly to: KeyString;
  readonly after: number;
  readonly upTo: number;
}

/** Counts the changes in a range. `isWhole` is false if some of its revisions were compacted. */
function changesIn(
  core: ConsoleCore,
  context: ConsoleContext,
  { from, to, after, upTo }: Stretch,
): Promise<{ readonly count: number; readonly isWhole: boolean }> {
  return withReadView(core, context, undefined, async (browser) => {
    const [count = 0] = await browser.activity(from, to, { after, upTo }, upTo - after);
    return { count, isWhole: browser.compacted <= after };
  });
}
