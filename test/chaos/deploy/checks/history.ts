/** Checks that the users of a service see one history: its own, with every acknowledged write. */
import type { KeyValue } from "../../../../src/client/index.ts";
import type { Container } from "../system/container.ts";
import type { World } from "../world.ts";

interface KeyState {
  /** The lowest version that a read may return: the last one seen, plus later acknowledged puts. */
  readonly version: number;
  readonly modRevision: number;
  readonly value: string;
}

interface Holder {
  readonly container: Container;
  readonly token: number;
  readonly signal: AbortSignal;
}

const RESUME_MS = 1;

export class HistoryChecks {
  readonly #world: World;
  readonly #service: string;
  #clusterId: string | undefined;
  #revision = 0;
  readonly #keys = new Map<string, KeyState>();
  readonly #putsSent = new Map<string, number>();
  readonly #released = new WeakSet<Holder>();
  #holder: Holder | undefined;
  #token = 0;

  constructor(world: World, service: string) {
    this.#world = world;
    this.#service = service;
  }

  onReady(who: string, clusterId: string): void {
    const world = this.#world;
    const owner = world.clusterOwners.get(clusterId) ?? this.#service;
    world.clusterOwners.set(clusterId, owner);
    this.#clusterId ??= clusterId;
    if (owner !== this.#service) world.violate("D4", `${who} has joined the cluster of the service ${owner}`);
    if (clusterId !== this.#clusterId) world.violate("D1", `${who} serves cluster ${clusterId}, but its service has ${this.#clusterId}`);
  }

  /** A restore derives the cluster id from its flags, so a later service may get the same one. */
  onDeleted(): void {
    this.#world.clusterOwners.delete(this.#clusterId ?? "");
  }

  /** Call it before a put, and its result with the acknowledged revision. */
  beginPut(key: string, value: string): (revision: number) => void {
    const revisionBefore = this.#revision;
    this.#putsSent.set(key, (this.#putsSent.get(key) ?? 0) + 1);
    return (modRevision) => {
      this.#onRevision(modRevision, revisionBefore + 1);
      this.#onKey(key, { version: (this.#keys.get(key)?.version ?? 0) + 1, modRevision, value });
    };
  }

  /** Call it before a read of all keys, and its result with the response. */
  beginRead(): (revision: number, kvs: readonly KeyValue[]) => void {
    const world = this.#world;
    const revisionBefore = this.#revision;
    const keysBefore = [...this.#keys];
    return (revision, kvs) => {
      for (const kv of kvs) {
        if (!kv.value.startsWith(`${this.#service}:`)) world.violate("D4", `${this.#service} read ${kv.key}=${kv.value}`);
        const sent = this.#putsSent.get(kv.key);
        if (sent === undefined) continue;
        if (kv.version > sent) world.violate("D1", `${kv.key} has version ${kv.version} after only ${sent} puts`);
        this.#onKey(kv.key, kv);
      }
      for (const [key, known] of keysBefore) {
        const { version = 0, modRevision = 0 } = kvs.find((kv) => kv.key === key) ?? {};
        if (version >= known.version && modRevision >= known.modRevision) continue;
        world.violate(
          "D2",
          `${key} had version ${known.version} at revision ${known.modRevision}, and now has ${version} at ${modRevision}`,
        );
      }
      this.#onRevision(revision, revisionBefore);
    };
  }

  /** Returns the function to call before the lock is released. */
  onLocked(holder: Holder): () => void {
    const other = this.#holder;
    const who = holder.container.host.name;
    if (holder.signal.aborted) return () => undefined;
    const requireAborted = (): void => {
      if (other?.container.dead === false && !other.signal.aborted && !this.#released.has(other))
        this.#world.violate("D3", `${who} and ${other.container.host.name} both hold the lock`);
    };
    // A frozen holder runs no code, so its signal aborts only with the timers that run when it resumes.
    const frozenMs = (other?.container.blockedUntil ?? 0) - this.#world.now;
    if (frozenMs > 0) other?.container.after(frozenMs + RESUME_MS, requireAborted);
    else requireAborted();
    if (holder.token <= this.#token) this.#world.violate("D3", `${who} got the fencing token ${holder.token} after ${this.#token}`);
    this.#holder = holder;
    this.#token = holder.token;
    return () => {
      this.#released.add(holder);
      if (this.#holder === holder) this.#holder = undefined;
    };
  }

  #onRevision(revision: number, lowest: number): void {
    if (revision < lowest)
      this.#world.violate("D1", `a response of ${this.#service} has revision ${revision}, but must have at least ${lowest}`);
    this.#revision = Math.max(this.#revision, revision);
  }

  #onKey(key: string, state: KeyState): void {
    const known = this.#keys.get(key);
    if (known === undefined || state.modRevision > known.modRevision) this.#keys.set(key, state);
    else if (state.modRevision === known.modRevision && state.value !== known.value) {
      this.#world.violate("D1", `${key} is both ${known.value} and ${state.value} at revision ${state.modRevision}`);
    }
  }
}
