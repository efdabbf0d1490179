/** The member's side of the console, as whoever carries its calls sees it. What the calls are is in `src/console/contract.ts`. */
import type { KeyString } from "../../base/bytes.ts";
import { LightAbort } from "../../base/light-abort.ts";
import type { CertificateTimes, SeriesAnswer } from "../../console/contract.ts";
import type { MvccEvent } from "../../mvcc/index.ts";
import type { CallContext } from "../services/services.contract.ts";

export interface ConsoleContext extends CallContext {
  /** Who must share: an address, without a port. Not who may do what. */
  readonly caller: string;
  /** The newest revision that they know of: an answer that others got a moment ago will do if it is not older. Absent: they want a new one. */
  readonly seen?: number | undefined;
}

/** Who calls, without what ends the call. */
export type Caller = Pick<ConsoleContext, "token" | "commonName" | "caller" | "seen">;

/** The context of a call that can be ended. An AbortSignal is made only for whoever needs one: each leaves garbage that only a full collection takes. */
export class RunningCall extends LightAbort implements ConsoleContext {
  readonly token: string | undefined;
  readonly commonName: string | undefined;
  readonly caller: string;
  readonly seen: number | undefined;

  constructor({ token, commonName, caller, seen }: Caller) {
    super();
    this.token = token;
    this.commonName = commonName;
    this.caller = caller;
    this.seen = seen;
  }
}

/** What is only known to those who have watched. It outlives the member that serves at present. */
export interface ConsoleMemory {
  /** When that revision was made, by this machine's clock; undefined if nobody has watched then. */
  timeOf(revision: number): number | undefined;
  /** Which revision was the newest then. */
  revisionAt(time: number): number | undefined;
  readonly oldest: { readonly revision: number; readonly time: number } | undefined;
  readonly newest: { readonly revision: number; readonly time: number } | undefined;
  /** Without `names` all of them; those that name none are passed over. */
  series(after: number, names?: readonly unknown[]): Pick<SeriesAnswer, "everyMs" | "times" | "series">;
}

/** Those that the member uses at present. */
export type ConsoleCertificates = () => Promise<readonly CertificateTimes[]>;

export type FollowedChange = MvccEvent;

/** Somebody who is told what changes below a prefix. */
export interface Follower {
  readonly prefix: KeyString;
  /** What has happened above this revision counts as missed. Undefined: nothing does. */
  readonly after: number | undefined;
  /** First of all, with the newest revision. */
  readonly began: (revision: number) => void;
  /** From within the applier: it must be quick, and must not throw. */
  readonly hear: (revision: number, event: FollowedChange) => void;
  /** So many changes up to that revision were not heard, or more if they are compacted. Later ones may have been heard already. */
  readonly missed: (revision: number, count: number) => void;
}

export interface ConsoleService {
  /** Until the context's signal ends it, or the member does. Rights are looked at in the beginning, as for a watch. @throws EtcdError, always: why it has ended */
  follow(follower: Follower, context: ConsoleContext): Promise<never>;
  /** Answers one call. `request` is decoded JSON, and is checked here. @throws EtcdError; "console-unknown-call" if there is no such call */
  call(name: string, request: unknown, context: ConsoleContext): Promise<object>;
}
