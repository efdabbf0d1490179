/** Checks recovery/protocol/invariants.ts by the clients' results, the bucket and the logs. */
import type { ResponseHeader } from "../../../../src/client/index.ts";
import type { Server } from "../../../../src/server/index.ts";
import type { Volume } from "../system/container.ts";
import type { World } from "../world.ts";
import type { Outcome } from "./loss.ts";

export interface Write {
  readonly key: string;
  readonly header: ResponseHeader;
  /** Its log index, or a greater one. */
  readonly index: number;
  /** Some of the members whose logs have it. */
  readonly holders: readonly bigint[];
  /** Of the member that acknowledged it. */
  readonly volume: Volume;
  readonly sentMs: number;
  readonly acknowledgedMs: number;
}

interface Cluster {
  readonly id: bigint;
  revision: number;
  term: number;
}

export class GenerationChecks {
  /** The claims that have taken effect in the current disaster. */
  claims = 0;
  /** Why no generation may be claimed now. */
  forbidsClaim: string | undefined;
  hadListedSurvivor = false;
  /** With the guarantee of `auto`: a cluster reaches neither the bucket nor its successor. */
  allowsOverlap = false;
  readonly #world: World;
  /** In the order in which they began to serve. */
  readonly #clusters: Cluster[] = [];
  #writes: Write[] = [];
  /** The writes that the backup or a survivor had, which a recovery must therefore keep. */
  readonly #archived = new Set<string>();
  readonly #survived = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  get latest(): Cluster | undefined {
    return this.#clusters.at(-1);
  }

  /** Call the result with the response's header. A response is judged by when its request began. */
  beginRequest(who: string): (header: ResponseHeader) => void {
    const [known, allowsOverlap] = [this.#clusters.length, this.allowsOverlap && !this.hadListedSurvivor];
    return ({ clusterId: id, revision, raftTerm: term }) => {
      const { latest } = this;
      const at = this.#clusters.findIndex((one) => one.id === id);
      const cluster = this.#clusters[at];
      if (cluster === undefined) {
        if (latest !== undefined && (revision <= latest.revision || term <= latest.term))
          this.#world.violate("D20", `revision ${revision} and term ${term} follow ${latest.revision} and ${latest.term}`);
        this.#clusters.push({ id, revision, term });
        return;
      }
      if (at < known - 1 && !allowsOverlap) this.#world.violate("D17", `${who} serves in a cluster whose successor has served`);
      Object.assign(cluster, { revision: Math.max(cluster.revision, revision), term: Math.max(cluster.term, term) });
    };
  }

  onWritten(write: Write): void {
    this.#writes.push(write);
  }

  onArchived({ clusterId, backupStatus }: Server): void {
    if (backupStatus?.uploading !== true || this.claims > 0) return;
    for (const { key, header } of this.#writes)
      if (header.clusterId === clusterId && header.revision <= backupStatus.archivedRevision) this.#archived.add(key);
  }

  /** `survivors` have been reachable from the claiming replica throughout its survey. */
  onClaim(survivors: readonly Server[], listed: readonly string[]): void {
    this.hadListedSurvivor = survivors.some(({ memberId }) => listed.includes(memberId.toString(16)));
    if (this.forbidsClaim !== undefined) this.#world.violate("D18", `a replica has claimed a generation, but ${this.forbidsClaim}`);
    this.claims += 1;
    this.#world.count("generations claimed");
    // The source of the previous claim may have died with its data.
    this.#survived.clear();
    if (this.claims > 1) return;
    for (const server of survivors) {
      const has = (write: Write): boolean => server.commitIndex >= write.index || write.holders.includes(server.memberId);
      for (const write of this.#writes) if (write.header.clusterId === server.clusterId && has(write)) this.#survived.add(write.key);
    }
  }

  /** An operator returns to that revision. */
  onReturn(revision: number): void {
    this.#writes = this.#writes.filter(({ header }) => header.revision <= revision || header.clusterId === this.latest?.id);
  }

  /** Ends a disaster. Call the result with the keys of a read that began after this call. */
  beginVerdict(): (keys: readonly string[]) => Outcome {
    const writes = this.#writes.splice(0);
    return (keys) => {
      const present = new Set(keys);
      const outcome = {
        lost: writes.filter((one) => !present.has(one.key)),
        claims: this.claims,
        hadListedSurvivor: this.hadListedSurvivor,
      };
      for (const { key, header } of outcome.lost) {
        const holder = this.#archived.has(key) ? "the backup" : this.#survived.has(key) ? "a survivor" : undefined;
        if (holder === undefined && header.clusterId !== this.latest?.id) this.#world.count("writes that a disaster has lost");
        else this.#world.violate("D19", `the write at revision ${header.revision} is lost, although ${holder ?? "its cluster"} had it`);
      }
      this.#archived.clear();
      this.#survived.clear();
      this.claims = 0;
      this.hadListedSurvivor = false;
      return outcome;
    };
  }
}
