/** Checks both bounds of leases and of `ttlSeconds`: see docs/reference/semantics.md. */
import type { KeyValue } from "../../../../src/client/index.ts";
import type { Container } from "../system/container.ts";
import type { World } from "../world.ts";

/** With up to seven voters, the leader proposes the revocation by 1.5 TTL plus this. */
const LEASE_GRACE_MS = 12_500;
const LEADER_RESTART_MS = 1500;
const TTL_KEY_GRACE_MS = 2000;
/** The time that a leader gets to commit a revocation that is overdue. */
const COMMIT_MS = 1500;

export interface ExpiringKey {
  readonly key: string;
  readonly ttlMs: number;
  /** Undefined for a key with `ttlSeconds`, whose lease must be read from the key. */
  readonly lease: bigint | undefined;
}

interface Bounds extends ExpiringKey {
  earliestMs: number;
  /** For a lease, this is in the time of `#ledMs`. */
  latestMs: number;
}

export class LeaseChecks {
  /** How far the wall clocks drift from the monotonic ones. Only `ttlSeconds` uses both. */
  driftMs = 0;
  readonly #world: World;
  readonly #keys = new Map<string, Bounds>();
  /** The time with a leader, less the allowance for its restarts. */
  #ledMs = 0;
  /** How long each running process has led. */
  readonly #tenures = new Map<Container, number>();
  #leader: Container | undefined;
  #leaderSinceMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** The keys that are certain to exist for another `ms`. */
  aliveFor(ms: number): readonly ExpiringKey[] {
    return [...this.#keys.values()].filter(({ earliestMs }) => earliestMs > this.#world.now + ms);
  }

  onLeaderSample(leader: Container | undefined, passedMs: number): void {
    for (const [container, ledMs] of this.#tenures) {
      if (!container.dead) continue;
      // A leader that shuts down gracefully hands over first, but it restarts all the same.
      this.#ledMs -= container === this.#leader ? LEADER_RESTART_MS : Math.min(LEADER_RESTART_MS, ledMs);
      this.#tenures.delete(container);
    }
    const continues = leader !== undefined && leader === this.#leader;
    if (continues) this.#ledMs += passedMs;
    else this.#leaderSinceMs = this.#world.now;
    if (leader !== undefined) this.#tenures.set(leader, (this.#tenures.get(leader) ?? 0) + (continues ? passedMs : 0));
    this.#leader = leader;
  }

  /** A grant, put or keep-alive that was sent at `sentMs` has been acknowledged. */
  onAcknowledged(key: ExpiringKey, sentMs: number): void {
    const bounds = this.#keys.get(key.key) ?? { ...key, earliestMs: 0, latestMs: 0 };
    bounds.earliestMs = Math.max(bounds.earliestMs, sentMs + key.ttlMs - (key.lease === undefined ? this.driftMs : 0));
    this.#keys.set(key.key, bounds);
    this.onPossiblyRenewed(key);
  }

  /** A keep-alive may reach the leader even if it is never acknowledged. */
  onPossiblyRenewed({ key, ttlMs, lease }: ExpiringKey): void {
    const bounds = this.#keys.get(key);
    if (bounds === undefined) return;
    bounds.latestMs = lease === undefined ? this.#world.now + ttlMs + TTL_KEY_GRACE_MS : this.#ledMs + 1.5 * ttlMs + LEASE_GRACE_MS;
  }

  /** Call it before a read of all keys, and its result with the response. */
  beginRead(): (kvs: readonly KeyValue[]) => void {
    const world = this.#world;
    const known = [...this.#keys.values()];
    const overdue = known.filter(({ lease, latestMs }) =>
      lease === undefined ? world.now > Math.max(latestMs, this.#leaderSinceMs) + COMMIT_MS : this.#ledMs > latestMs + COMMIT_MS,
    );
    return (kvs) => {
      for (const bounds of known) {
        const { key, ttlMs, earliestMs } = bounds;
        const lateMs = Math.round(world.now - earliestMs);
        if (kvs.some((kv) => kv.key === key)) {
          if (overdue.includes(bounds)) world.violate("D11", `${key} still exists ${lateMs} ms after its TTL of ${ttlMs} ms`);
        } else if (lateMs < 0) world.violate("D10", `${key} is gone ${-lateMs} ms before the end of its TTL of ${ttlMs} ms`);
        else if (this.#keys.delete(key)) world.count("expiries");
      }
    };
  }
}
