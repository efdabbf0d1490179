/** An object store in memory that fails, hangs, loses responses and applies requests late. */

import type { ConditionalBucket } from "../../../src/add-ons/continuous-backup/bucket/bucket.ts";
import { DamagedObjectError } from "../../../src/add-ons/continuous-backup/errors.ts";
import { concatBytes, utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import type { Dice } from "./dice.ts";
import type { Machine } from "./machine.ts";
import { Phase, type Process, type Scheduler } from "./scheduler.ts";

interface World {
  readonly scheduler: Scheduler;
  count(what: string): unknown;
}

export interface StoredObject {
  readonly bytes: Uint8Array;
  /** Its writer may belong to a second cluster. */
  readonly byOutsider: boolean;
}

type Fate = "done" | "rejected" | "denied" | "hung" | "response-lost" | "late";

export class FaultyBucket {
  readonly objects = new Map<string, StoredObject>();
  /** Requests that change something. */
  writes = 0;
  snapshotReads = 0;
  /** Added to each request that succeeds. */
  latencyMs = 0;
  /** Replaces the random fate of a process's request. */
  fateFor: ((life: Process) => Fate | undefined) | undefined;
  /** Lets a process read and swap another object than the one that it names. */
  redirect: ((life: Process, path: string) => string) | undefined;
  /** Called when a compare-and-swap takes effect. True loses its response. */
  onSwap: ((path: string, text: string, previous: string | undefined) => boolean) | undefined;
  /** Called when a process's compare-and-swap finds another version than `expected`. */
  onConflict: ((life: Process, expected: string | undefined) => void) | undefined;
  readonly #world: World;
  readonly #dice: Dice;
  readonly #faultPercent: number;
  readonly #isCalm: () => boolean;
  #downUntil = 0;

  constructor(world: World, dice: Dice, faultPercent: number, isCalm: () => boolean) {
    this.#isCalm = isCalm;
    this.#world = world;
    this.#dice = dice;
    this.#faultPercent = faultPercent;
  }

  /** The bucket as one process sees it. Without a process, it responds immediately. */
  view(owner?: { readonly machine?: Machine; readonly life: Process }): ConditionalBucket {
    const { objects } = this;
    const request = async <T>(effect: () => T): Promise<T> => (owner === undefined ? effect() : this.#request(owner.life, effect));
    const read = (path: string): StoredObject | undefined => {
      if (path.endsWith(".snapshot")) this.snapshotReads += 1;
      return objects.get(path);
    };
    const placeOf = (path: string): string => (owner && this.redirect?.(owner.life, path)) ?? path;
    return {
      put: async (path, chunks) => {
        const pieces: Uint8Array[] = [];
        for await (const chunk of chunks) pieces.push(chunk);
        const byOutsider = owner?.machine?.isOutsider === true;
        this.writes += 1;
        await request(() => objects.set(path, { bytes: concatBytes(pieces), byOutsider }));
      },
      async *get(path, _signal, offset = 0) {
        const object = await request(() => read(path));
        if (object === undefined) throw new DamagedObjectError(path, "is missing");
        yield object.bytes.subarray(offset);
      },
      list: (folder) =>
        request(() => {
          const paths = [...objects.keys()].filter((path) => path.startsWith(folder));
          return [...new Set(paths.map((path) => path.slice(folder.length).split("/")[0] as string))];
        }),
      remove: async (path) => {
        this.writes += 1;
        await request(() => objects.delete(path));
      },
      read: (path) => request(() => this.#versioned(placeOf(path))),
      swap: async (named, text, expected) => {
        const path = placeOf(named);
        const result = await request(() => {
          if (this.#versioned(path)?.version !== expected) return "conflict";
          objects.set(path, { bytes: utf8Bytes(text), byOutsider: false });
          return this.onSwap?.(path, text, expected) === true ? "lost" : { version: text };
        });
        if (result === "conflict" && owner !== undefined) this.onConflict?.(owner.life, expected);
        if (result !== "lost") return result;
        this.#world.count("responses to a compare-and-swap lost");
        // The SDK's own retry turns a lost response into a conflict.
        return this.#dice.percent(50) ? "conflict" : Promise.reject(new Error("the connection was reset"));
      },
      close: () => undefined,
    };
  }

  /** Like an ETag, the version depends only on the bytes. */
  #versioned(path: string): { text: string; version: string } | undefined {
    const object = this.objects.get(path);
    return object && { text: utf8Text(object.bytes), version: utf8Text(object.bytes) };
  }

  /** A request takes effect even if its process dies meanwhile. */
  #request<T>(life: Process, effect: () => T): Promise<T> {
    const world = this.#world;
    const dice = this.#dice;
    const fate = life.dead ? "hung" : (this.fateFor?.(life) ?? this.#fate());
    if (fate !== "done" && !life.dead) world.count(`bucket request ${fate}`);
    return new Promise((resolve, reject) => {
      const respond = (settle: () => void): void => void world.scheduler.after(dice.between(1, 20), settle, life, Phase.input);
      const fail = (): void => respond(() => reject(new Error("the bucket is unavailable")));
      if (fate === "rejected" || fate === "late") fail();
      if (fate === "denied") respond(() => reject(Object.assign(new Error("the key is wrong"), { $metadata: { httpStatusCode: 403 } })));
      if (fate === "rejected" || fate === "denied" || fate === "hung") return;
      world.scheduler.after(fate === "late" ? dice.between(100, 15_000) : this.latencyMs + dice.between(1, 20), () => {
        const result = effect();
        if (fate === "done") respond(() => resolve(result));
        else if (fate === "response-lost") fail();
      });
    });
  }

  #fate(): Fate {
    const { now } = this.#world.scheduler;
    const dice = this.#dice;
    if (this.#isCalm() || this.#faultPercent === 0) return "done";
    if (now < this.#downUntil) return "rejected";
    if (!dice.percent(this.#faultPercent)) return "done";
    if (dice.percent(10)) this.#downUntil = now + dice.between(1000, 20_000);
    return dice.weighted({ rejected: 4, hung: 1, "response-lost": 3, late: 2 });
  }
}
