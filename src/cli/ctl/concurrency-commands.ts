/** lock and elect, built on the library's sessions and claims. */
import { once } from "node:events";
import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { needsNewSession } from "../../client/concurrency/outages.ts";
import { openSession, type Session } from "../../client/concurrency/session.ts";
import { linked } from "../../client/deadline.ts";
import { LeaseLostError } from "../../client/leases/lease.ts";
import { claim, type LockClaim } from "../../client/locks/claim.ts";
import { observeOldest } from "../../client/locks/election.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import type { Client } from "./client.ts";
import { badArguments, type Call, type Ctl, logLine, Status, withClient } from "./context.ts";
import { keyOf } from "./key-ranges.ts";
import { showRange } from "./kv-answers.ts";

const ELECTION_TTL_SECONDS = 60;
const CHECK_MS = 2000;
const ELECTION_EXPIRED = "elect: session expired";

/** As in etcdctl, and unlike in the library, every key under the name takes part in the queue. */
const everyKey = (): boolean => true;

interface Run {
  readonly client: Client;
  readonly ctl: Ctl;
  /** Aborted by SIGINT or SIGTERM. */
  readonly signal: AbortSignal;
}

interface Contender {
  readonly name: string;
  readonly ttlSeconds: number | undefined;
  readonly value?: Uint8Array;
  /** The error text if the session expires in the queue. */
  readonly expired: string;
}

interface Holder {
  readonly session: Session<Uint8Array, Uint8Array>;
  readonly held: LockClaim<Uint8Array, Uint8Array>;
  /** The holder's key, read after it reached the front of the queue. */
  readonly response: api.RangeResponse;
}

export const lock: Command<ToolIo> = {
  use: "lock <lockname> [exec-command arg1 arg2 ...]",
  short: "Acquires a named lock",
  flags: [{ name: "ttl", kind: "int", default: 10, help: "timeout for session" }],
  run: async (call) => {
    const [name, ...program] = call.args;
    if (name === undefined) throw badArguments("lock takes a lock name argument and an optional command to execute");
    await withSignal(call, (run) => holdLock(run, name, program));
  },
};

export const elect: Command<ToolIo> = {
  use: "elect <election-name> [proposal]",
  short: "Observes and participates in leader election",
  flags: [{ name: "listen", short: "l", kind: "bool", help: "observation mode" }],
  run: async (call) => {
    const [name, proposal] = call.args;
    const listen = call.flags.bool("listen");
    if (name === undefined || call.args.length > 2)
      throw badArguments("elect takes one election name argument and an optional proposal argument");
    if (listen) {
      if (proposal !== undefined) throw badArguments("proposal given but -l is set");
      await withSignal(call, (run) => observe(run, name));
      return;
    }
    if (proposal === undefined) throw badArguments("no proposal argument but -l not set");
    await withSignal(call, (run) => campaign(run, name, proposal));
  },
};

function withSignal(call: Call, work: (run: Run) => Promise<void>): Promise<void> {
  return withClient(call, (client, ctl) => {
    const stop = new AbortController();
    const off = ctl.io.onSignal(() => stop.abort());
    return work({ client, ctl, signal: stop.signal }).finally(off);
  });
}

async function holdLock(run: Run, name: string, program: readonly string[]): Promise<void> {
  const ttl = Number(run.ctl.flags.integer("ttl"));
  const holder = await acquire(run, { name, ttlSeconds: ttl > 0 ? ttl : undefined, expired: "mutex: session is expired" });
  await (program.length === 0 ? holdUntilSignal(run, holder, "session expired") : holdForProgram(run, holder, program));
}

async function campaign(run: Run, name: string, proposal: string): Promise<void> {
  const holder = await acquire(run, { name, ttlSeconds: ELECTION_TTL_SECONDS, value: keyOf(proposal), expired: ELECTION_EXPIRED });
  await holdUntilSignal(run, holder, ELECTION_EXPIRED);
}

/**
 * Waits for the front of the queue. A waiter holds nothing yet, so it need not give up when its
 * lease is merely unconfirmed. It resumes the session, and keeps its position if the lease exists.
 */
async function acquire({ client: { library }, signal }: Run, { name, ttlSeconds, value, expired }: Contender): Promise<Holder> {
  const ahead = `${name}/`;
  let session: Holder["session"] | undefined;
  for (;;) {
    try {
      const lifetime = session === undefined ? { ttlSeconds } : { lease: session.lease.id };
      session = await openSession(library, { ...lifetime, signal, retry: "always" });
      const held = await claim(session, { key: ahead + session.suffix, ahead, isClaim: everyKey, value }, { signal });
      const reading = linked(signal, session.lost);
      const response = await library
        .call(api.KvService.range, { key: keyOf(held.key) }, { signal: reading.signal, retry: "always" })
        .finally(reading.done);
      if (response.kvs.length === 0) throw new ExitError(Status.error, expired);
      session.lease.throwIfLost();
      return { session, held, response };
    } catch (error) {
      if (error instanceof LeaseLostError && error.end === "unconfirmed") continue;
      await session?.end();
      throw needsNewSession(error) ? new ExitError(Status.error, expired) : error;
    }
  }
}

async function holdUntilSignal({ ctl, signal }: Run, { session, held, response }: Holder, expired: string): Promise<void> {
  // A holder must exit as soon as it loses or releases its claim.
  ctl.io.disableFlush();
  showRange(ctl.printer, response);
  const over = linked(signal, held.signal).signal;
  if (!over.aborted) await once(over, "abort");
  // Scripts take a running process for the holder, so exit without waiting for a revocation.
  if (held.signal.aborted) throw new ExitError(Status.error, expired);
  await session.end();
}

/** Unlike in etcdctl, the program is terminated when the lock is lost or the tool is stopped. */
async function holdForProgram({ client, ctl: { io } }: Run, holder: Holder, program: readonly string[]): Promise<void> {
  const { session, held, response } = holder;
  const onLost = (): void => logLine(io, "warn", "session expired; terminating the command", { key: held.key });
  addAbortListener(held.signal, onLost);
  try {
    const variables = { ETCD_LOCK_KEY: held.key, ETCD_LOCK_REV: String(response.header?.revision ?? 0) };
    const status = await io.runProgram(program, variables, held.signal);
    if (held.signal.aborted) throw new ExitError(Status.error, "the lock was lost, so the command was terminated");
    if (status !== 0) throw new ExitError(status, `exit status ${status}`);
    if (!(await isStillHeld(client, holder)))
      throw new ExitError(Status.error, "the command succeeded, but the lock was lost while it ran");
  } catch (error) {
    if (error instanceof ExitError) throw error;
    const { code, message } = error as NodeJS.ErrnoException;
    // Go's search skips the entries of PATH that the user may not use.
    const isMissing = code === "ENOENT" || (code === "EACCES" && program[0]?.includes("/") === false);
    throw new ExitError(Status.error, `exec: "${program[0]}": ${isMissing ? "executable file not found in $PATH" : message}`);
  } finally {
    removeAbortListener(held.signal, onLost);
    await session.end();
  }
}

/** The session may not have noticed a recent loss. If no member responds, its lease's time decides. */
async function isStillHeld({ library }: Client, { held, response }: Holder): Promise<boolean> {
  const current = await library.call(api.KvService.range, { key: keyOf(held.key) }, { timeoutMs: CHECK_MS }).catch(() => undefined);
  return current === undefined ? !held.signal.aborted : current.kvs[0]?.createRevision === response.kvs[0]?.createRevision;
}

async function observe({ client, ctl, signal }: Run, name: string): Promise<void> {
  const prefix = `${name}/`;
  try {
    // The recipe yields no response headers, and some output formats print one.
    const first = await client.call(api.KvService.range, api.RangeRequest.create({ key: keyOf(prefix), countOnly: true }), { signal });
    for await (const kv of observeOldest(client.library, prefix, everyKey, signal)) {
      const header = api.ResponseHeader.create({ ...first.header, revision: Math.max(first.header?.revision ?? 0, kv.modRevision) });
      showRange(ctl.printer, api.RangeResponse.create({ header, kvs: [api.KeyValue.create({ ...kv, key: keyOf(kv.key) })] }));
      await ctl.io.flush();
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
