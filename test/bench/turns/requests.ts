/** Every request that may take long, at its limit. */
import * as api from "../../../src/api/index.ts";
import { grpcFrame, H2Client } from "../../modules/transports/grpc/h2-client.ts";
import { post } from "../../support/requests.ts";
import { keyOf } from "../run/operations.ts";

const WINDOW = 0x7fff_0000;
const INITIAL_WINDOW_SIZE = 4;
const ZERO = new Uint8Array(1);
/** All keys of the load, but not those of the small calls beside it. */
const ALL = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0") };
const ANSWER_MS = 120_000;
export const TXN_OPS_MAX = 128;

/** A server under measurement, and whoever asks it. */
export class Asker {
  readonly url: string;
  /** How many there are of `keyOf`. */
  readonly keys: number;
  readonly #client: H2Client;

  constructor(url: string, keys: number) {
    this.url = url;
    this.keys = keys;
    this.#client = new H2Client(Number(new URL(url).port), {
      settings: [[INITIAL_WINDOW_SIZE, WINDOW]],
      connectionWindow: WINDOW - 65_535,
    });
    this.#client.keepFrames = false;
  }

  /** What came: how much, or the refusal. */
  async call<Request extends object, Response extends object>(
    { path, request }: api.MethodDescriptor<Request, Response>,
    fields: Partial<Request>,
  ): Promise<string> {
    const id = this.#client.call(path, request.encode(request.create(fields)));
    const answer = this.#client.answer(id);
    const deadline = performance.now() + ANSWER_MS;
    while (!answer.over && !this.#client.closed && performance.now() < deadline) await new Promise((resolve) => setTimeout(resolve, 5));
    this.#client.answers.delete(id);
    if (!answer.over) return this.#client.closed ? "connection closed" : "no answer";
    return answer.status === "0" ? `${answer.byteLength} B` : `${answer.status}: ${answer.message}`;
  }

  /** {@link call} where something else than an answer is a mistake of the measurement. */
  async must<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    fields: Partial<Request>,
  ): Promise<Response> {
    const { path, request, response } = method;
    const answer = await this.#client.unary(path, request.encode(request.create(fields)));
    if (answer.status !== "0") throw new Error(`${method.name}: ${answer.status} ${answer.message}`);
    return response.decode(answer.messages[0]?.bytes ?? ZERO);
  }

  /** A POST to the JSON gateway. */
  post(path: string, body: string): Promise<string> {
    return new Promise((resolve) => {
      const call = post(`${this.url}${path}`, (answer) => {
        let [bytes, first] = [0, ""];
        answer.on("data", (part: Buffer) => {
          if (bytes === 0) first = part.toString("latin1", 0, 80);
          bytes += part.length;
        });
        answer.on("end", () => resolve(answer.statusCode === 200 ? `${bytes} B` : `${answer.statusCode}: ${first}`));
      });
      call.setTimeout(ANSWER_MS, () => call.destroy(new Error("no answer")));
      call.on("error", (error) => resolve(error.message));
      call.end(body);
    });
  }

  /** Watches until `events` events have come. */
  async watch(create: Partial<api.WatchCreateRequest>, events: number): Promise<string> {
    const id = this.#client.open(api.WatchService.watch.path);
    const createRequest = api.WatchCreateRequest.create(create);
    this.#client.data(id, grpcFrame(api.WatchRequest.encode(api.WatchRequest.create({ createRequest }))));
    const answer = this.#client.answer(id);
    const deadline = performance.now() + ANSWER_MS;
    // An event has at least its key.
    const bytes = events * keyOf(0).length;
    while (answer.byteLength < bytes && !answer.over && performance.now() < deadline)
      await new Promise((resolve) => setTimeout(resolve, 5));
    this.#client.reset(id);
    return `${answer.byteLength} B`;
  }

  async close(): Promise<void> {
    await this.#client[Symbol.asyncDispose]();
  }
}

export interface Kind {
  readonly name: string;
  /** The data is not as before afterwards. */
  readonly spoils?: boolean;
  /** Before the clock runs. */
  prepare?(asker: Asker): Promise<void>;
  ask(asker: Asker): Promise<string>;
}

const { range, put, deleteRange, txn, compact } = api.KvService;
const { maintenance } = { maintenance: api.MaintenanceService };

function ranges(fields: Partial<api.RangeRequest>): Kind["ask"] {
  return (asker) => asker.call(range, { ...ALL, ...fields });
}

/** So many parts that together are all keys. */
function parts(keys: number, count = TXN_OPS_MAX): { key: Uint8Array; rangeEnd: Uint8Array }[] {
  const size = Math.ceil(keys / count);
  return Array.from({ length: count }, (_, n) => ({ key: keyOf(n * size), rangeEnd: keyOf((n + 1) * size) }));
}

function ops(operations: readonly Partial<api.RequestOp>[]): api.RequestOp[] {
  return operations.map((operation) => api.RequestOp.create(operation));
}

async function currentRevision(asker: Asker): Promise<number> {
  return (await asker.must(range, { key: ZERO, countOnly: true })).header?.revision ?? 0;
}

export const KINDS: readonly Kind[] = [
  { name: "nothing", ask: () => new Promise((resolve) => setTimeout(resolve, 2000, "")) },
  // -- reading ---------------------------------------------------------------------------------------------------------------------------
  { name: "range-all", ask: ranges({}) },
  { name: "range-keys-only", ask: ranges({ keysOnly: true }) },
  { name: "range-count-only", ask: ranges({ countOnly: true }) },
  { name: "range-limit", ask: ranges({ limit: 10 }) },
  { name: "range-by-key", ask: ranges({ sortOrder: api.SortOrder.DESCEND, limit: 10 }) },
  { name: "range-by-version", ask: ranges({ sortOrder: api.SortOrder.DESCEND, sortTarget: api.SortTarget.VERSION, limit: 10 }) },
  { name: "range-by-create", ask: ranges({ sortOrder: api.SortOrder.DESCEND, sortTarget: api.SortTarget.CREATE, limit: 10 }) },
  { name: "range-by-mod", ask: ranges({ sortOrder: api.SortOrder.DESCEND, sortTarget: api.SortTarget.MOD, limit: 10 }) },
  { name: "range-by-value", ask: ranges({ sortOrder: api.SortOrder.DESCEND, sortTarget: api.SortTarget.VALUE, limit: 10 }) },
  {
    name: "range-past",
    ask: async (asker) => asker.call(range, { ...ALL, revision: Math.floor((await currentRevision(asker)) / 2) }),
  },
  { name: "range-json", ask: (asker) => asker.post("/v3/kv/range", '{"key":"ay8=","range_end":"azA="}') },
  { name: "range-json-keys-only", ask: (asker) => asker.post("/v3/kv/range", '{"key":"ay8=","range_end":"azA=","keys_only":true}') },
  {
    name: "txn-ranges",
    ask: (asker) => asker.call(txn, { success: ops(parts(asker.keys).map((one) => ({ requestRange: api.RangeRequest.create(one) }))) }),
  },
  {
    name: "txn-counts",
    ask: (asker) =>
      asker.call(txn, {
        success: ops(Array.from({ length: TXN_OPS_MAX }, () => ({ requestRange: api.RangeRequest.create({ ...ALL, countOnly: true }) }))),
      }),
  },
  {
    name: "txn-compares",
    ask: (asker) =>
      asker.call(txn, {
        compare: Array.from({ length: TXN_OPS_MAX }, () =>
          api.Compare.create({ ...ALL, target: api.CompareTarget.VALUE, result: api.CompareResult.NOT_EQUAL, value: ZERO }),
        ),
        success: ops([{ requestPut: api.PutRequest.create({ key: Buffer.from("~txn") }) }]),
      }),
  },
  { name: "hash", ask: (asker) => asker.call(maintenance.hash, {}) },
  { name: "hash-kv", ask: (asker) => asker.call(maintenance.hashKv, {}) },
  { name: "snapshot", ask: (asker) => asker.call(maintenance.snapshot, {}) },
  { name: "watch-all", ask: (asker) => asker.watch({ ...ALL, startRevision: 2, prevKv: true }, asker.keys) },
  // -- bodies ----------------------------------------------------------------------------------------------------------------------------
  { name: "json-numbers", ask: (asker) => asker.post("/v3/kv/range", `{"key":"eA==","z":[${"1,".repeat(4e6)}1]}`) },
  { name: "json-nested", ask: (asker) => asker.post("/v3/kv/range", `{"key":"eA==","z":${"[".repeat(4e6)}${"]".repeat(4e6)}}`) },
  { name: "json-long-string", ask: (asker) => asker.post("/v3/kv/range", `{"key":"eA==","z":"${"\\u0041".repeat(1.3e6)}"}`) },
  { name: "json-white-space", ask: (asker) => asker.post("/v3/kv/range", `{"key":"eA=="${" ".repeat(8e6)}}`) },
  { name: "json-base64", ask: (asker) => asker.post("/v3/kv/put", `{"key":"eA==","value":"${"QUFB".repeat(5e5)}"}`) },
  { name: "json-fields", ask: (asker) => asker.post("/v3/kv/txn", `{"compare":[${'{"key":"eA=="},'.repeat(5e5)}{"key":"eA=="}]}`) },
  // -- writing ---------------------------------------------------------------------------------------------------------------------------
  { name: "put-large", ask: (asker) => asker.call(put, { key: Buffer.from("~large"), value: Buffer.alloc(1_500_000, "v") }) },
  { name: "delete-all", spoils: true, ask: (asker) => asker.call(deleteRange, ALL) },
  { name: "delete-all-prev-kv", spoils: true, ask: (asker) => asker.call(deleteRange, { ...ALL, prevKv: true }) },
  {
    name: "txn-deletes",
    spoils: true,
    ask: (asker) =>
      asker.call(txn, { success: ops(parts(asker.keys).map((one) => ({ requestDeleteRange: api.DeleteRangeRequest.create(one) }))) }),
  },
  {
    name: "compact-deleted",
    spoils: true,
    prepare: async (asker) => {
      await asker.call(deleteRange, ALL);
    },
    ask: async (asker) => asker.call(compact, { revision: await currentRevision(asker), physical: true }),
  },
  { name: "defragment", ask: (asker) => asker.call(maintenance.defragment, {}) },
];
