/**
 * Service registration and discovery. Keys are `service/<id>`, and values use the JSON format of
 * etcd's naming package, so gRPC clients in Go can resolve the same services.
 */

import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import { Deadline, linked, pause, unlessAborted } from "../deadline.ts";
import { ClosedError, InvalidUseError } from "../errors.ts";
import { OptionNames, SIGNAL_OPTION } from "../option-names.ts";
import type { View } from "../watches/view.ts";
import { needsNewSession } from "./outages.ts";
import { openSession, type Session, type WaitOptions } from "./session.ts";

/** One instance of a service. */
export interface Provider {
  readonly id: string;
  readonly address: string;
  readonly metadata: unknown;
}

export interface RegisterOptions {
  /** Must be unique per provider. Default: the address. */
  readonly id?: string | undefined;
  /** The provider's address, such as `10.0.0.1:8080`. */
  readonly address: string;
  /** Any JSON-serializable value. */
  readonly metadata?: unknown;
  /** Seconds until a dead provider is removed. Default 10. */
  readonly ttlSeconds?: number | undefined;
  /**
   * A periodic health check. The provider is deregistered while it returns false, throws or times
   * out.
   */
  readonly health?: ((signal: AbortSignal) => Promise<boolean> | boolean) | undefined;
  /** The interval and the timeout of the health check, in milliseconds. Default 2000. */
  readonly healthEveryMs?: number | undefined;
}

const REGISTER_OPTIONS = new OptionNames<RegisterOptions>({
  id: true,
  address: true,
  metadata: true,
  ttlSeconds: true,
  health: true,
  healthEveryMs: true,
});
const TTL_SECONDS = 10;
const HEALTH_EVERY_MS = 2000;
const RETRY_MS = 500;
/** The `Op` value for an added address in etcd's naming format. */
const OP_ADD = 0;

export class ServiceRegistry {
  readonly #client: EtcdClient<Uint8Array, string>;

  constructor(client: Pick<EtcdClient, "raw">) {
    this.#client = client.raw().withTextKeys();
  }

  /**
   * Registers a provider until the registration is closed or this process dies. Await its `ready`
   * to know that it is registered.
   */
  register(service: string, options: RegisterOptions): Registration {
    REGISTER_OPTIONS.check("register", options);
    return new Registration(this.#client, service, options);
  }

  /** Watches the providers of a service. Await its `ready`. */
  discover(service: string, options?: { readonly signal?: AbortSignal | undefined }): ServiceView {
    SIGNAL_OPTION.check("discover", options);
    return new ServiceView(this.#client.view(`${service}/`, { signal: options?.signal }), `${service}/`);
  }
}

/**
 * Keeps a provider registered while it is healthy. If the lease is lost, the provider is registered
 * again once the cluster is reachable.
 */
export class Registration {
  readonly service: string;
  readonly id: string;
  /** Resolves on the first registration. Rejects if that fails permanently or is closed first. */
  readonly ready: Promise<void>;
  readonly #client: EtcdClient<Uint8Array, string>;
  readonly #options: RegisterOptions;
  readonly #over = new AbortController();
  readonly #done: Promise<void>;
  #metadata: unknown;
  #announced = false;
  #wake: (() => void) | undefined;
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined;

  /** @internal Use `registry.register()`. */
  constructor(client: EtcdClient<Uint8Array, string>, service: string, options: RegisterOptions) {
    this.#client = client;
    this.service = service;
    this.id = options.id ?? options.address;
    if (this.id === "" || service === "") throw new InvalidUseError("a provider needs a service and an id");
    this.#options = options;
    this.#metadata = options.metadata;
    this.ready = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
    this.ready.catch(() => undefined);
    const forget = client.onClose(() => this.#over.abort(new ClosedError()));
    this.#done = this.#run().finally(forget);
    this.#done.catch(() => undefined);
  }

  /** Whether the provider is currently registered, as far as this process knows. */
  get announced(): boolean {
    return this.#announced;
  }

  /** Replaces the provider's metadata. */
  update(metadata: unknown): void {
    this.#metadata = metadata;
    this.#announced = false;
    this.#wake?.();
  }

  /** Deregisters the provider. Idempotent. */
  async close(): Promise<void> {
    this.#over.abort(new ClosedError("the registration"));
    await this.#done.catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #key(): string {
    return `${this.service}/${this.id}`;
  }

  async #run(): Promise<void> {
    const { signal } = this.#over;
    try {
      while (!signal.aborted) {
        try {
          await this.#session();
        } catch (error) {
          if (signal.aborted) break;
          if (!needsNewSession(error)) throw error;
        }
        this.#announced = false;
        await pause(this.#client.clock, RETRY_MS, signal);
      }
    } catch (error) {
      if (!signal.aborted) {
        this.#settle?.reject(error);
        throw error;
      }
    }
    this.#settle?.reject(signal.reason);
  }

  /** Keeps the registration up to date for the lifetime of one lease. */
  async #session(): Promise<void> {
    const { ttlSeconds = TTL_SECONDS } = this.#options;
    const session = await openSession(this.#client, { ttlSeconds, signal: this.#over.signal });
    const stop = linked(session.lost, this.#over.signal);
    try {
      while (!stop.signal.aborted) {
        await this.#announce(session, await this.#isHealthy(stop.signal), stop.signal);
        await this.#untilNext(stop.signal);
      }
    } finally {
      stop.done();
      await session.end();
    }
  }

  async #announce(session: Session<Uint8Array, string>, healthy: boolean, signal: AbortSignal): Promise<void> {
    if (signal.aborted || healthy === this.#announced) return;
    // Both writes are idempotent.
    if (healthy) {
      const metadata = this.#metadata;
      const value = JSON.stringify({ Op: OP_ADD, Addr: this.#options.address, Metadata: metadata ?? null });
      await this.#client.put(this.#key, utf8Bytes(value), { lease: session.lease.id, retry: "always", signal });
      // If the metadata was updated during the put, it must be written again.
      this.#announced = metadata === this.#metadata;
      this.#settle?.resolve();
    } else {
      await this.#client.delete(this.#key, { prefix: false, retry: "always", signal });
      this.#announced = false;
    }
  }

  async #isHealthy(signal: AbortSignal): Promise<boolean> {
    const { health, healthEveryMs = HEALTH_EVERY_MS } = this.#options;
    if (health === undefined) return true;
    const deadline = new Deadline(this.#client.clock, healthEveryMs, signal);
    try {
      const check = Promise.resolve(health(deadline.signal));
      this.#client.clock.track?.(check, this.#key);
      return await unlessAborted(check, deadline.signal);
    } catch {
      return false; // Any failure counts as unhealthy.
    } finally {
      deadline.done();
    }
  }

  /** Waits until the next health check is due or the metadata is updated. */
  async #untilNext(signal: AbortSignal): Promise<void> {
    const everyMs = this.#options.healthEveryMs ?? HEALTH_EVERY_MS;
    const woken = new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    const { clock } = this.#client;
    const timer = this.#options.health === undefined ? undefined : clock.timer(everyMs, () => this.#wake?.());
    try {
      await unlessAborted(woken, signal);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      timer?.cancel();
      this.#wake = undefined;
    }
  }
}

/** The providers of one service, kept up to date. */
export class ServiceView {
  /** Resolves when the providers have been read. `list` and `pick` throw when a view's reads do. */
  readonly ready: Promise<void>;
  readonly #view: View<Uint8Array, string>;
  readonly #prefix: string;
  #providers: readonly Provider[] | undefined;
  #nextIndex = 0;

  /** @internal Use `registry.discover()`. */
  constructor(view: View<Uint8Array, string>, prefix: string) {
    this.#view = view;
    this.#prefix = prefix;
    this.ready = view.ready;
    view.onChange(() => {
      this.#providers = undefined;
    });
  }

  /** Returns the providers in ID order. Entries in another format are skipped. */
  list(): readonly Provider[] {
    // Always read the view, which throws if the providers are no longer updated.
    const kvs = this.#view.list();
    this.#providers ??= kvs.flatMap((kv) => providerIn(kv.key.slice(this.#prefix.length), kv.value));
    return this.#providers;
  }

  /** Picks a provider round-robin. Returns undefined if there is none. */
  pick(): Provider | undefined {
    const providers = this.list();
    if (providers.length === 0) return undefined;
    this.#nextIndex = (this.#nextIndex + 1) % providers.length;
    return providers[this.#nextIndex];
  }

  /**
   * Waits until there is a provider.
   * @throws `canceled`, `deadline-exceeded`, or the error that stopped the view
   */
  async waitForOne(options?: WaitOptions): Promise<Provider> {
    return this.#view.until(() => this.pick(), options);
  }

  /** Calls `listener` after each change. Returns a function that removes the listener. */
  onChange(listener: (providers: readonly Provider[]) => void): () => void {
    return this.#view.onChange(() => listener(this.list()));
  }

  close(): void {
    this.#view.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }
}

function providerIn(id: string, value: Uint8Array): Provider[] {
  let parsed: unknown;
  try {
    parsed = JSON.parse(utf8Text(value));
  } catch {
    return []; // Not a provider entry.
  }
  if (typeof parsed !== "object" || parsed === null) return [];
  const { Addr: address, Metadata: metadata, Op: operation } = parsed as Readonly<Record<string, unknown>>;
  if (typeof address !== "string" || (operation !== undefined && operation !== OP_ADD)) return [];
  return [{ id, address, metadata: metadata ?? undefined }];
}
