/**
 * The audit log of writes made through the console. Each write is logged, and the most recent are
 * kept for the page. Values are never recorded.
 */
import type * as api from "../../../api/index.ts";
import { base64Text, utf8Text } from "../../../base/bytes/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { ConsoleWrite } from "../../ui/contract.ts";

const KEPT_MAX = 200;
/** The maximum number of keys recorded per request. All keys are counted. */
const KEYS_MAX = 20;

export interface Writer {
  readonly user: string | undefined;
  readonly address: string;
}

export class ConsoleWrites {
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #kept: ConsoleWrite[] = [];

  constructor({ logger, clock }: { readonly logger: Logger; readonly clock: Clock }) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /**
   * `method` is the gRPC method name. Without a `response`, the call failed or its outcome is
   * unknown.
   */
  add({ user, address }: Writer, method: string, request: object, response: object | undefined): void {
    const keys = [...keysOf(request)];
    const { header } = (response ?? {}) as { header?: api.ResponseHeader };
    const write: ConsoleWrite = {
      time: this.#clock.wallMs(),
      action: method,
      succeeded: response !== undefined && (response as { succeeded?: boolean }).succeeded !== false,
      ...(header === undefined ? {} : { revision: String(header.revision) }),
      ...(user === undefined ? {} : { user }),
      address,
      keys: keys.slice(0, KEYS_MAX).map(base64Text),
      count: keys.length,
    };
    this.#kept.push(write);
    if (this.#kept.length > KEPT_MAX) this.#kept.shift();
    const fields = {
      user,
      address,
      action: method,
      succeeded: write.succeeded,
      revision: header?.revision,
      keys: keys.slice(0, KEYS_MAX).map(utf8Text),
      count: keys.length,
    };
    this.#logger.info(fields, "write through the console");
  }

  /** Returns all writes, or those of one user, newest first. */
  by(user: string | undefined, all: boolean): ConsoleWrite[] {
    return this.#kept.filter((write) => all || write.user === user).reverse();
  }
}

/**
 * Yields the keys of puts and deletes, including those in transactions. A range yields its start
 * key.
 */
function* keysOf(request: object): Generator<Uint8Array, void, undefined> {
  const { key, success, failure } = request as Partial<{
    key: Uint8Array;
    success: readonly api.RequestOp[];
    failure: readonly api.RequestOp[];
  }>;
  if (key instanceof Uint8Array) yield key;
  for (const { requestPut, requestDeleteRange, requestTxn } of [...(success ?? []), ...(failure ?? [])]) {
    const inner = requestPut ?? requestDeleteRange ?? requestTxn;
    if (inner !== undefined) yield* keysOf(inner);
  }
}
