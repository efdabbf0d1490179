/**
 * A client that counts with a key that others count with, too: it reads, writes one more if nobody
 * else has written meanwhile, and else tries again with what it is told.
 */
import * as api from "../../../src/api/index.ts";
import { Dice } from "./dice.ts";
import { perform } from "./kv-client.ts";
import type { Machine } from "./machine.ts";
import { bytesOf, latin1 } from "./model.ts";
import type { ClientPlan } from "./plan.ts";
import type { World } from "./world.ts";

const COUNTER = bytesOf("counter");

export class CounterClient {
  readonly #world: World;
  readonly #number: number;
  readonly #plan: ClientPlan;
  readonly #dice: Dice;
  #machine: Machine | undefined;
  #count = 0;

  constructor(world: World, number: number, plan: ClientPlan) {
    this.#world = world;
    this.#number = number;
    this.#plan = plan;
    this.#dice = new Dice(plan.seed);
  }

  async run(): Promise<void> {
    const world = this.#world;
    await world.sleep(this.#dice.between(0, 500));
    while (!world.stopping) {
      let seen = await this.#read();
      while (seen !== undefined && !world.stopping) seen = await this.#swap(seen);
      await world.sleep(this.#dice.exponential(this.#plan.thinkMs));
    }
  }

  #place(): { client: number; machine: Machine; timeoutMs: number } {
    this.#machine = this.#world.pickServer(this.#dice, this.#machine, this.#plan.roamPercent);
    return { client: this.#number, machine: this.#machine, timeoutMs: this.#plan.timeoutMs };
  }

  async #read(): Promise<api.KeyValue | undefined> {
    const request = api.RangeRequest.create({ key: COUNTER });
    const op = await perform(this.#world, this.#dice, this.#place(), { kind: "range", request }, (services, context) =>
      services.kv.range(request, context),
    );
    return op.outcome === "ok" ? (op.response?.kvs[0] ?? api.KeyValue.create({ key: COUNTER })) : undefined;
  }

  /** What is there now, if somebody else was faster; undefined when it is done, or nobody says. */
  async #swap(seen: api.KeyValue): Promise<api.KeyValue | undefined> {
    this.#count += 1;
    const nonce = `${this.#number}.${this.#count};`;
    const value = bytesOf(`${nonce}${Number(latin1(seen.value).split(";")[1] ?? 0) + 1}`);
    const request = api.TxnRequest.create({
      compare: [
        api.Compare.create({
          key: COUNTER,
          target: api.CompareTarget.MOD,
          result: api.CompareResult.EQUAL,
          modRevision: seen.modRevision,
        }),
      ],
      success: [api.RequestOp.create({ requestPut: api.PutRequest.create({ key: COUNTER, value }) })],
      failure: [api.RequestOp.create({ requestRange: api.RangeRequest.create({ key: COUNTER }) })],
    });
    const op = await perform(this.#world, this.#dice, this.#place(), { kind: "txn", request, nonce }, (services, context) =>
      services.kv.txn(request, context),
    );
    return op.response?.succeeded === false ? op.response.responses[0]?.responseRange?.kvs[0] : undefined;
  }
}
