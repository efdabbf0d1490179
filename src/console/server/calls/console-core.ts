/** Shared by all console calls: access to the member, and the caller's identity and permissions. */

import type { JobCensus } from "../../../add-ons/jobs/index.ts";
import type { Identity, Permissions } from "../../../auth/index.ts";
import { bytesOfKey, EMPTY_BYTES, type KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix, OPEN_END } from "../../../base/bytes/range-end.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { CallContext, Services } from "../../../server/calls/services.contract.ts";
import type { ServiceCore } from "../../../server/services/core.ts";
import type { ConsoleContext, ConsoleMemory } from "../console.contract.ts";
import type { LowPriorityScheduler } from "./scheduler.ts";

/** The console's dependencies. */
export interface ConsoleParts {
  readonly member: ServiceCore;
  readonly services: Services;
  readonly jobs: JobCensus;
  /** Returns undefined until the recorder has started. */
  readonly memory?: (() => ConsoleMemory | undefined) | undefined;
}

export interface ConsoleCore extends ConsoleParts {
  readonly scheduler: LowPriorityScheduler;
}

/** Handles one call. `context` is the only source of the caller's identity. */
export type ConsoleHandler = (core: ConsoleCore, request: unknown, context: ConsoleContext) => Promise<object>;

const EVERYTHING = new Uint8Array(1);

/** An identified caller and its read permissions. */
export class Reader {
  readonly #core: ConsoleCore;
  readonly caller: Identity | undefined;
  readonly permissions: Permissions;

  private constructor(core: ConsoleCore, caller: Identity | undefined) {
    this.#core = core;
    this.caller = caller;
    this.permissions = core.member.access.userPermissions(caller);
  }

  /** @throws invalid-auth-token, or the reason why this member is not serving */
  static async of(core: ConsoleCore, context: CallContext): Promise<Reader> {
    core.member.requireServing(context, { learnerMay: true });
    return new Reader(core, await core.member.access.identify(context));
  }

  /**
   * Requires read permission on [from, to), like a Range request.
   * @throws user-empty, permission-denied
   */
  require(from: KeyString, to: KeyString): void {
    this.permissions.requireRead(from === "" ? EVERYTHING : bytesOfKey(from), to === OPEN_END ? EVERYTHING : bytesOfKey(to));
  }

  requireKey(key: KeyString): void {
    this.permissions.requireRead(bytesOfKey(key), EMPTY_BYTES);
  }

  mayRead(key: KeyString): boolean {
    return isPermitted(() => this.requireKey(key));
  }

  mayReadPrefix(prefix: KeyString): boolean {
    return isPermitted(() => this.require(prefix, endOfPrefix(prefix)));
  }

  /** The parts of [from, to) that the caller may read, in order. */
  readableParts(from: KeyString, to: KeyString): [KeyString, KeyString][] {
    return from < to && isPermitted(() => this.permissions.readableParts(from, to)) ? this.permissions.readableParts(from, to) : [];
  }

  /**
   * Checks after a read that the permissions have not changed meanwhile.
   * @throws auth-old-revision
   */
  confirm(): void {
    this.#core.member.access.confirm(this.caller);
  }
}

function isPermitted(check: () => void): boolean {
  try {
    check();
    return true;
  } catch (error) {
    if (EtcdError.is(error)) return false;
    throw error;
  }
}
