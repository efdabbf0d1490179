/** What the console's calls have in common: who asks, whether they may, and which member answers. */
import type { Identity, Rights } from "../../auth/index.ts";
import { bytesOfKey, EMPTY_BYTES, type KeyString } from "../../base/bytes.ts";
import { OPEN_END } from "../../base/range-end.ts";
import type { ServiceCore } from "../services/core.ts";
import type { CallContext, Services } from "../services/services.contract.ts";
import type { ConsoleCertificates, ConsoleContext, ConsoleMemory } from "./console.contract.ts";
import type { Turns } from "./turns.ts";

/** What a console is made of. */
export interface ConsoleParts {
  readonly member: ServiceCore;
  readonly services: Services;
  /** Gives undefined until there is something to remember. */
  readonly memory?: (() => ConsoleMemory | undefined) | undefined;
  readonly certificates?: ConsoleCertificates | undefined;
}

export interface ConsoleCore extends ConsoleParts {
  readonly turns: Turns;
}

/** Answers one call. Knows no caller but by `context`. */
export type ConsoleHandler = (core: ConsoleCore, request: unknown, context: ConsoleContext) => Promise<object>;

const EVERYTHING = new Uint8Array(1);

/** Somebody who may look, as far as their rights go. */
export class Reader {
  readonly #core: ConsoleCore;
  readonly who: Identity | undefined;
  readonly rights: Rights;

  private constructor(core: ConsoleCore, who: Identity | undefined) {
    this.#core = core;
    this.who = who;
    this.rights = core.member.access.rightsOf(who);
  }

  /** @throws invalid-auth-token, or why this member answers nobody */
  static async of(core: ConsoleCore, context: CallContext): Promise<Reader> {
    core.member.admit(context, { learnerMay: true });
    return new Reader(core, await core.member.access.identify(context));
  }

  /** All of [from, to), as a range of the API would ask for it. @throws user-empty, permission-denied */
  require(from: KeyString, to: KeyString): void {
    this.rights.requireRead(from === "" ? EVERYTHING : bytesOfKey(from), to === OPEN_END ? EVERYTHING : bytesOfKey(to));
  }

  requireKey(key: KeyString): void {
    this.rights.requireRead(bytesOfKey(key), EMPTY_BYTES);
  }

  /** After a read: what it was allowed by must still hold. @throws auth-old-revision */
  confirm(): void {
    this.#core.member.access.confirm(this.who);
  }
}
