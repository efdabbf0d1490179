/** The member's side of the console. It is loaded with the first call, and knows the member as the services do. */
import { endingOf } from "../../base/abort-listeners.ts";
import { InvariantError } from "../../base/assert.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { RowCorruptError } from "../../mvcc/index.ts";
import { about } from "./about.ts";
import { access } from "./access.ts";
import { keys, tree } from "./browse.ts";
import { activity, changes } from "./changes.ts";
import type { ConsoleContext, ConsoleService } from "./console.contract.ts";
import type { ConsoleCore, ConsoleHandler, ConsoleParts } from "./console-core.ts";
import { follow } from "./follow.ts";
import { Gate } from "./gate.ts";
import { leases } from "./leases.ts";
import { locks } from "./locks.ts";
import { membersCall } from "./members.ts";
import { series, times } from "./memory-calls.ts";
import { deleted, history } from "./past.ts";
import { search } from "./search.ts";
import { SharedAnswers } from "./shared-answers.ts";
import { storage } from "./storage.ts";
import { Turns } from "./turns.ts";

const HANDLERS = { about, tree, keys, search, history, deleted, changes, activity, locks, leases, storage, access, times, series };

/** More than browsers send by themselves, and few enough to be answered soon. */
const CALLS = { running: 16, perCaller: 6, waiting: 200 };
const SEARCHES = { running: 2, perCaller: 1, waiting: 20 };

/** What is the same for everybody with the same rights, and is asked for again and again by whoever looks at a page. */
const SHARED: ReadonlySet<ConsoleHandler> = new Set([about, tree, keys, search, changes, activity, locks, leases, storage, series]);
const FRESH_MS = 1000;
/** These cost the most, and no revision makes them wrong: sizes are estimates, and readings are taken by the clock. */
const LASTING_MS: ReadonlyMap<ConsoleHandler, number> = new Map<ConsoleHandler, number>([
  [storage, 5000],
  [series, 2500],
]);

export function createConsole(parts: ConsoleParts): ConsoleService {
  const core: ConsoleCore = { ...parts, turns: new Turns(parts.member) };
  const handlers: ReadonlyMap<string, ConsoleHandler> = new Map(Object.entries({ ...HANDLERS, members: membersCall() }));
  const calls = new Gate(CALLS);
  /** They look at every key, and must not keep others from browsing. */
  const searches = new Gate(SEARCHES);
  const shared = new SharedAnswers(core.member.clock);
  const work = (handler: ConsoleHandler, request: unknown, context: ConsoleContext): Promise<object> =>
    (handler === search ? searches : calls).pass(context.caller, endingOf(context), () => handler(core, request, context));
  return {
    follow: (follower, context) => follow(core, calls, follower, context).catch((error) => Promise.reject(toldError(core, "live", error))),
    async call(name, request, context) {
      const handler = handlers.get(name);
      if (handler === undefined)
        throw new EtcdError(
          "console-unknown-call",
          GrpcCode.Unimplemented,
          `the console has no call ${JSON.stringify(name.slice(0, 100))}`,
        );
      try {
        const key = context.seen === undefined || !SHARED.has(handler) ? undefined : await questionOf(core, name, request, context);
        if (key === undefined) return await work(handler, request, context);
        const lastsMs = LASTING_MS.get(handler);
        const question = {
          key,
          seen: lastsMs === undefined ? (context.seen ?? 0) : 0,
          freshMs: lastsMs ?? FRESH_MS,
          context,
        };
        return await shared.ask(question, core.member.state.store.revision, (call) => work(handler, request, call));
      } catch (error) {
        throw toldError(core, name, error);
      }
    },
  };
}

/** The same text for everybody who gets the same answer; undefined for those who get an answer, or a refusal, of their own. */
async function questionOf({ member }: ConsoleCore, name: string, request: unknown, context: ConsoleContext): Promise<string | undefined> {
  const { access, outage } = member;
  if (outage !== undefined) return undefined;
  const asked = JSON.stringify(request);
  if (!access.enabled) return `${name} ${asked}`;
  try {
    const who = await access.identify(context);
    // By which way somebody has said who they are is in the answer, too.
    const by = [who?.username, who?.revision, access.revision, context.token === undefined];
    return who === undefined ? undefined : `${name} ${JSON.stringify(by)} ${asked}`;
  } catch {
    // The call itself says why.
    return undefined;
  }
}

/** A mistake of the console must not end a member that serves others. Damage that it was the first to see must. */
function toldError({ member }: ConsoleCore, call: string, error: unknown): unknown {
  if (EtcdError.is(error) || error instanceof InvariantError || error instanceof RowCorruptError) return error;
  member.logger.error(
    { call, error: String(error), stack: error instanceof Error ? error.stack : undefined },
    "unexpected error in the console",
  );
  return new EtcdError("internal", GrpcCode.Internal, "internal error", { cause: error });
}
