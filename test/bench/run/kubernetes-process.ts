/**
 * What API servers of Kubernetes do to their store, in a process of its own: objects written by
 * guarded transactions, LISTs in pages, watches from the revision of a LIST, compactions.
 */
import type { ClientHttp2Session } from "node:http2";
import * as api from "../../../src/api/index.ts";
import { eventually } from "../../support/waiting.ts";
import { inFlight, openSession, Stream, unary } from "./calls.ts";
import { Latencies } from "./samples.ts";

export interface Objects {
  readonly url: string;
  readonly objects: number;
  /** Of each. */
  readonly bytes: number;
}

/** Writes every object once. */
export interface CreateJob extends Objects {
  readonly kind: "create";
}

/** So much at once, for some time. Whoever writes has created the objects. */
export interface WorkJob extends Objects {
  readonly kind: "work";
  readonly durationMs: number;
  /** Each changes one object after the other. */
  readonly writers: number;
  /** Each reads everything, page after page, again and again. */
  readonly lists: number;
  /** Each hears of every change, with what was before. */
  readonly watchers: number;
  /** 0: never. */
  readonly compactEveryMs: number;
}

export type KubernetesJob = CreateJob | WorkJob;

export interface Times {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export type KubernetesAnswer =
  | { readonly kind: "created" }
  | { readonly kind: "worked"; readonly writes: Times; readonly lists: Times; readonly events: Times; readonly elapsedMs: number }
  | { readonly kind: "failed"; readonly reason: string };

const PREFIX = "/registry/pods/default/";
const PREFIX_END = "/registry/pods/default0";
/** Of an API server. */
const PAGE = 500;
const CREATORS = 32;
const EVENTS_MS = 60_000;

let url = "";
let value = Buffer.alloc(0);
/** The revision that last changed each object. */
let changed: number[] = [];

function keyOf(object: number): Buffer {
  return Buffer.from(`${PREFIX}pod-${String(object).padStart(8, "0")}`);
}

function timesOf(latencies: Latencies): Times {
  const [p50Ms = 0, p99Ms = 0] = latencies.percentiles(50, 99);
  return { count: latencies.count, p50Ms, p99Ms };
}

function connection(): ClientHttp2Session {
  return openSession(url, (error) =>
    process.send?.({ kind: "failed", reason: `the connection: ${error.message}` } satisfies KubernetesAnswer),
  );
}

/** Replaces the object if it is still as it was known, and gives the present one otherwise. */
async function write(session: ClientHttp2Session, object: number): Promise<void> {
  const key = keyOf(object);
  const { EQUAL: result } = api.CompareResult;
  const request = api.TxnRequest.create({
    compare: [api.Compare.create({ key, target: api.CompareTarget.MOD, result, modRevision: changed[object] ?? 0 })],
    success: [api.RequestOp.create({ requestPut: api.PutRequest.create({ key, value }) })],
    failure: [api.RequestOp.create({ requestRange: api.RangeRequest.create({ key }) })],
  });
  const response = api.TxnResponse.decode(await unary(session, "/etcdserverpb.KV/Txn", api.TxnRequest.encode(request)));
  if (!response.succeeded) throw new Error(`somebody else has changed object ${object}`);
  changed[object] = response.header?.revision ?? 0;
}

async function create(job: CreateJob): Promise<KubernetesAnswer> {
  url = job.url;
  value = Buffer.alloc(job.bytes, "a pod's spec and status; ");
  changed = new Array<number>(job.objects).fill(0);
  const sessions = [connection(), connection(), connection(), connection()];
  await inFlight(job.objects, CREATORS, (object) => write(sessions[object % sessions.length] as ClientHttp2Session, object));
  for (const session of sessions) session.close();
  return { kind: "created" };
}

/** Everything at one revision, which the first page tells. */
async function list(session: ClientHttp2Session, { objects, bytes }: Objects): Promise<void> {
  let revision = 0;
  for (let from = 0; from < objects; from += PAGE) {
    const key = from === 0 ? Buffer.from(PREFIX) : keyOf(from);
    const request = api.RangeRequest.create({ key, rangeEnd: Buffer.from(PREFIX_END), limit: PAGE, revision });
    const page = await unary(session, "/etcdserverpb.KV/Range", api.RangeRequest.encode(request));
    if (page.length < Math.min(PAGE, objects - from) * bytes) throw new Error("a page is not whole");
    // The header is the first field, and short.
    if (revision === 0) revision = api.ResponseHeader.decode(page.subarray(2, 2 + (page[1] ?? 0))).revision;
  }
}

async function work(job: WorkJob): Promise<KubernetesAnswer> {
  url = job.url;
  const [writes, lists, events] = [new Latencies(), new Latencies(), new Latencies()];
  const sessions: ClientHttp2Session[] = [];
  const session = (): ClientHttp2Session => {
    const one = connection();
    sessions.push(one);
    return one;
  };
  const sentAt = new Map<string, number>();
  let created = 0;
  for (let n = 0; n < job.watchers; n += 1) {
    const stream = new Stream(session(), "/etcdserverpb.Watch/Watch", (message) => {
      const now = performance.now();
      const response = api.WatchResponse.decode(message);
      if (response.created) created += 1;
      for (const { kv } of response.events) events.add(now - (sentAt.get(Buffer.from(kv?.key ?? "").toString("latin1")) ?? now));
    });
    const createRequest = api.WatchCreateRequest.create({
      key: Buffer.from(PREFIX),
      rangeEnd: Buffer.from(PREFIX_END),
      startRevision: Math.max(...changed) + 1,
      prevKv: true,
      progressNotify: true,
    });
    stream.send(api.WatchRequest.encode(api.WatchRequest.create({ createRequest })));
  }
  await eventually("everybody watches", () => created === job.watchers);
  const begin = performance.now();
  const isOver = (): boolean => performance.now() - begin >= job.durationMs;
  const writer = async (first: number): Promise<void> => {
    const own = session();
    for (let object = first; !isOver(); object = object + job.writers < changed.length ? object + job.writers : first) {
      const now = performance.now();
      sentAt.set(keyOf(object).toString("latin1"), now);
      await write(own, object);
      writes.add(performance.now() - now);
    }
  };
  const lister = async (): Promise<void> => {
    const own = session();
    while (!isOver()) {
      const now = performance.now();
      await list(own, job);
      lists.add(performance.now() - now);
    }
  };
  const compacting = job.compactEveryMs > 0 ? compact(session(), job.compactEveryMs, isOver) : undefined;
  await Promise.all([
    ...Array.from({ length: job.writers }, (_, n) => writer(n)),
    ...Array.from({ length: job.lists }, () => lister()),
    compacting,
  ]);
  const elapsedMs = performance.now() - begin;
  await eventually("every event has come", () => events.count >= writes.count * job.watchers, EVENTS_MS);
  for (const one of sessions) one.destroy();
  return { kind: "worked", writes: timesOf(writes), lists: timesOf(lists), events: timesOf(events), elapsedMs };
}

/** What is older than a period, each period. */
async function compact(session: ClientHttp2Session, everyMs: number, isOver: () => boolean): Promise<void> {
  let revision = Math.max(...changed);
  while (!isOver()) {
    await new Promise((resolve) => setTimeout(resolve, everyMs));
    const request = api.CompactionRequest.create({ revision });
    revision = Math.max(...changed);
    await unary(session, "/etcdserverpb.KV/Compact", api.CompactionRequest.encode(request));
  }
}

process.on("disconnect", () => process.exit());
process.on("message", (job: KubernetesJob) => {
  (job.kind === "create" ? create(job) : work(job)).then(
    (message) => process.send?.(message),
    (error: Error) => process.send?.({ kind: "failed", reason: error.stack ?? error.message } satisfies KubernetesAnswer),
  );
});
