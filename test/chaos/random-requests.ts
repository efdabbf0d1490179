/**
 * Random requests to all members at once, in batches, and the judgement: whoever was asked, each
 * answer is that of a naive model which executes the same in the order of the revisions. Between
 * two batches, when nothing else happens, all members must give equal answers and hashes.
 */
import * as api from "../../src/api/index.ts";
import { EtcdError } from "../../src/base/errors.ts";
import type { Random } from "../../src/base/random.ts";
import { grpc } from "../../src/client/grpc/index.ts";
import type { Channel } from "../../src/client/index.ts";
import { ModelError, MvccModel } from "../support/mvcc-model.ts";
import { AWKWARD_KEYS, isReadOnly, RequestMaker, txnWithoutTies, withoutTies } from "../support/mvcc-requests.ts";
import { comparable } from "../support/mvcc-twin.ts";
import type { ProcessCluster } from "../support/process-cluster.ts";
import { eventually } from "../support/waiting.ts";
import { type Exchange, hasEffect } from "./history.ts";

const LEASES = [11n, 12n, 13n, 14n];
const LEASE_SECONDS = 1_000_000;
const AT_ONCE = 500;
const BATCH = 5000;
const COMPACTED_BEHIND = 100;
const QUIET_READS = 10;
const OPS_MAX = 128;
const CALL_MS = 30_000;
const VIOLATIONS_MAX = 20;

const METHODS = {
  put: api.KvService.put,
  delete: api.KvService.deleteRange,
  txn: api.KvService.txn,
  range: api.KvService.range,
  compact: api.KvService.compact,
} as unknown as Readonly<Record<Exchange["kind"], api.MethodDescriptor<object, object>>>;

/** Changes a range to what the members bear, alone or in a transaction that writes. */
export type Bearable = (range: api.RangeRequest, writes: boolean) => void;

interface Asked {
  readonly member: number;
  readonly exchange: Exchange;
  refused?: string;
}

export class RandomRequests implements Disposable {
  readonly violations: string[] = [];
  answered = 0;
  refused = 0;
  readonly #cluster: ProcessCluster;
  readonly #random: Random;
  readonly #maker: RequestMaker;
  readonly #channels: readonly Channel[];
  readonly #model = new MvccModel();
  readonly #leases = new Set(LEASES);
  readonly #bear: Bearable;

  /** The cluster must be new. */
  constructor(cluster: ProcessCluster, random: Random, bear: Bearable = () => undefined) {
    this.#cluster = cluster;
    this.#random = random;
    this.#maker = new RequestMaker(random, { keys: AWKWARD_KEYS, leases: LEASES, fatalToReference: false });
    this.#channels = cluster.urls.map((url) => grpc().connect(url));
    this.#bear = bear;
  }

  async begin(): Promise<void> {
    for (const id of LEASES) await this.#grant(id);
  }

  [Symbol.dispose](): void {
    for (const channel of this.#channels) channel.close();
  }

  async batch(): Promise<void> {
    const all: Asked[] = [];
    let newest = this.#model.revision;
    const askOn = async (): Promise<void> => {
      while (all.length < BATCH) {
        const asked: Asked = { member: this.#random.below(this.#channels.length), exchange: this.#exchange(newest) };
        all.push(asked);
        await this.#ask(asked);
        newest = Math.max(newest, asked.exchange.response?.header?.revision ?? 0);
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, askOn));
    this.#replay(all);
    await this.#renewLease();
    await this.#compact();
    await this.#compareMembers();
  }

  /** `revision`: about the present one. */
  #exchange(revision: number): Exchange {
    const dice = this.#random.below(100);
    if (dice < 35) return { kind: "put", request: this.#maker.put() };
    if (dice < 45) return { kind: "delete", request: this.#maker.deleteRange() };
    if (dice < 60) return { kind: "range", request: this.#range(revision) };
    const request = txnWithoutTies(this.#maker.txn(revision));
    for (const range of rangesIn(request)) this.#bear(range, !isReadOnly(request));
    return { kind: "txn", request };
  }

  #range(revision: number): api.RangeRequest {
    const request = withoutTies(this.#maker.range(revision));
    this.#bear(request, false);
    return request;
  }

  async #ask(asked: Asked): Promise<void> {
    const { exchange, member } = asked;
    try {
      exchange.response = (await this.#call(member, METHODS[exchange.kind], exchange.request)) as never;
      this.answered += 1;
    } catch (error) {
      asked.refused = this.#refusal(error);
      this.refused += 1;
    }
  }

  /** @throws what is no refusal: then nobody knows what happened */
  #refusal(error: unknown): string {
    if (!EtcdError.is(error) || !REFUSALS.has(error.reason)) throw error;
    return error.reason;
  }

  #call<Request extends object, Response extends object>(
    member: number,
    method: api.MethodDescriptor<Request, Response>,
    request: object,
  ): Promise<Response> {
    return (this.#channels[member] as Channel).unary(method, request as Request, { signal: AbortSignal.timeout(CALL_MS) });
  }

  #report(what: string): void {
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push(what);
  }

  #replay(all: readonly Asked[]): void {
    for (const { exchange, refused, member } of all) {
      const known = this.#shapeProblem(exchange);
      if (known === refused || (known === undefined && refused !== undefined && !SHAPES.has(refused))) continue;
      this.#report(`member ${member} ${refused === undefined ? "took" : `refused as ${refused}`} ${printed(exchange)}, should be ${known}`);
    }
    const order = (exchange: Exchange): number => (exchange.response?.header?.revision ?? 0) * 2 + (hasEffect({ exchange }) ? 0 : 1);
    const answered = all.filter(({ exchange }) => exchange.response !== undefined);
    for (const { exchange, member } of answered.sort((a, b) => order(a.exchange) - order(b.exchange))) {
      const got = comparable(exchange.response as object);
      const want = this.#expected(exchange);
      if (got !== want) this.#report(`member ${member} answered ${printed(exchange)} with ${got}, should be ${want}`);
    }
  }

  /** Undefined for a request that can be executed on some state. */
  #shapeProblem({ kind, request }: Exchange): string | undefined {
    return refusalOf(() => {
      if (kind === "put") this.#model.checkPut(request);
      else if (kind === "delete") this.#model.checkDeleteRange(request);
      else if (kind === "range") this.#model.checkRange(request);
      else if (kind === "txn") this.#model.checkTxn(request, OPS_MAX);
    });
  }

  /** Executes it on the present state of the model. */
  #expected({ kind, request }: Exchange): string {
    let answer: object = {};
    const refused = refusalOf(() => {
      if (kind === "put") answer = this.#model.put(request, this.#leases).response;
      else if (kind === "delete") answer = this.#model.deleteRange(request).response;
      else if (kind === "txn") answer = this.#model.txn(request, this.#leases).response;
      else if (kind === "range") answer = this.#model.range(request);
    });
    return refused ?? comparable(answer);
  }

  async #grant(id: bigint): Promise<void> {
    const member = this.#random.below(this.#channels.length);
    await this.#call(member, api.LeaseService.leaseGrant, api.LeaseGrantRequest.create({ id, ttl: LEASE_SECONDS }));
  }

  /** Its keys go with it, in one revision, wherever that is asked. */
  async #renewLease(): Promise<void> {
    const id = LEASES[this.#random.below(LEASES.length)] as bigint;
    const everything = this.#model.range(api.RangeRequest.create({ key: Buffer.from([0]), rangeEnd: Buffer.from([0]) })).kvs;
    await this.#call(this.#random.below(this.#channels.length), api.LeaseService.leaseRevoke, api.LeaseRevokeRequest.create({ id }));
    this.#model.deleteKeys(everything.filter(({ lease }) => lease === id).map(({ key }) => Buffer.from(key).toString("latin1")));
    await this.#grant(id);
  }

  /** Somewhere in the newest past: also at a revision of a transaction, or of a deletion. */
  async #compact(): Promise<void> {
    const revision = this.#model.revision - this.#random.below(COMPACTED_BEHIND);
    if (revision <= this.#model.compactRevision) return;
    const request = api.CompactionRequest.create({ revision, physical: true });
    await this.#call(this.#random.below(this.#channels.length), api.KvService.compact, request);
    this.#model.compact(revision);
  }

  async #compareMembers(): Promise<void> {
    const { revision } = this.#model;
    const reads = Array.from({ length: QUIET_READS }, () => this.#range(revision));
    const wanted = this.#model.hash(revision);
    for (const [member, channel] of this.#channels.entries()) {
      // It may still be behind, which a serializable read would show; a linearizable one waits.
      await this.#call(member, api.KvService.range, api.RangeRequest.create({ key: Buffer.from("x") }));
      for (const request of reads) {
        const got = await this.#call(member, api.KvService.range, request).then(comparable, (error: unknown) => this.#refusal(error));
        const want = refusalOf(() => this.#model.checkRange(request)) ?? this.#expected({ kind: "range", request });
        if (got !== want)
          this.#report(`${channel.endpoint} answered ${printed({ kind: "range", request })} with ${got}, should be ${want}`);
        this.answered += 1;
      }
      const { hash } = await eventually("a compaction has ended", async () => {
        const answer = await this.#call(member, api.MaintenanceService.hashKv, api.HashKVRequest.create({ revision }));
        return answer.compactRevision === wanted.compactRevision && answer;
      });
      if (hash !== wanted.hash) this.#report(`${channel.endpoint} has the hash ${hash} at ${revision}, should be ${wanted.hash}`);
    }
    for (const { process, name } of this.#cluster.list) if (process?.ending !== undefined) this.#report(`${name} has ended`);
  }
}

/** What a request is refused for wherever and whenever it is asked. */
const SHAPES = new Set(["key-not-provided", "value-provided", "lease-provided", "too-many-ops", "duplicate-key", "invalid-sort-option"]);
/** Certain: nothing has happened. */
const REFUSALS = new Set([...SHAPES, "key-not-found", "future-revision", "compacted", "lease-not-found"]);

function refusalOf(run: () => void): string | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    if (error instanceof ModelError) return error.message;
    throw error;
  }
}

function printed({ kind, request }: Exchange): string {
  return `${kind} ${comparable(request)}`;
}

function rangesIn({ success, failure }: api.TxnRequest): api.RangeRequest[] {
  return [...success, ...failure].flatMap(({ requestRange, requestTxn }) => {
    if (requestTxn !== undefined) return rangesIn(requestTxn);
    return requestRange === undefined ? [] : [requestRange];
  });
}
