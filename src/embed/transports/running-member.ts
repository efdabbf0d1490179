/**
 * Finds the running member of a data directory, for a process that never hosts it.
 *
 * Invariant: it only reads the directory, and takes no lock. Even a shared lock could make a worker
 * miss a takeover. A handshake with the worker port proves instead that the host is alive.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import type { Socket } from "node:net";
import { hostname } from "node:os";
import { join } from "node:path";
import { pause, settlesWithin, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { mayExist } from "../handle/embedding.ts";
import type { WorkerAccess } from "../handle/etcd-server.ts";
import { dialWorkerPort } from "../listeners/worker-port.ts";
import { type HostFacts, hostFileOf, readHostFile } from "./host-file.ts";

const POLL_MS = 100;
const HANDSHAKE_MS = 5000;
/** The host truncates its file before it writes it, so an unreadable one gets this long. */
const REWRITE_MS = 500;

/**
 * The least that a caller needs of the member:
 * - "ready": it serves requests.
 * - "started": it has been ready, and may have lost its quorum since.
 * - "listening": it may still be replaying its log, so it is good only for diagnosis.
 */
export type Need = "ready" | "started" | "listening";

export interface WaitOptions {
  readonly waitMs: number;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

export class RunningMember {
  readonly #directory: string;
  readonly #need: Need;

  /** @param dataDirectory an absolute path */
  constructor(dataDirectory: string, need: Need) {
    this.#directory = dataDirectory;
    this.#need = need;
  }

  /** Connects to the present host, which may be another one each time. @throws EtcdError */
  dial(): Socket {
    return dialWorkerPort(this.#accessOf(this.#host(), this.#need === "ready" ? "started" : this.#need), "h2");
  }

  /** Resolves when the member accepts a connection. @throws EtcdError, the signal's reason */
  async wait({ waitMs, clock, signal }: WaitOptions): Promise<void> {
    signal?.throwIfAborted();
    const startedMs = clock.monotonicMs();
    for (;;) {
      try {
        return await this.#check(clock, signal);
      } catch (error) {
        if (!EtcdError.is(error) || error.reason === "data-directory-unreadable") throw error;
        const limitMs = error.reason === "member-not-running" && existsSync(hostFileOf(this.#directory)) ? REWRITE_MS : 0;
        if (clock.monotonicMs() - startedMs >= Math.max(waitMs, limitMs)) throw error;
      }
      await pause(clock, POLL_MS, signal);
    }
  }

  async #check(clock: Clock, signal: AbortSignal | undefined): Promise<void> {
    const host = this.#host();
    // A killed host leaves its last status behind, so the status counts only after the handshake.
    const access = host.member?.workerAccess ?? host.startingAccess;
    if (access !== undefined) await this.#handshake(host, access, clock, signal);
    else if (!mayExist(host.pid)) throw this.#ended(host);
    this.#accessOf(host, this.#need);
  }

  async #handshake(host: HostFacts, access: WorkerAccess, clock: Clock, signal: AbortSignal | undefined): Promise<void> {
    const socket = dialWorkerPort(access, "h2");
    const secured = unlessAborted(once(socket, "secureConnect"), signal);
    try {
      if (await settlesWithin(clock, HANDSHAKE_MS, secured)) return void (await secured);
    } catch (cause) {
      signal?.throwIfAborted();
      throw this.#ended(host, cause);
    } finally {
      socket.destroy();
    }
    throw this.#notReady(`process ${host.pid} does not respond; it may be paused, or its event loop may be blocked`);
  }

  #accessOf({ member, startingAccess, waitingFor }: HostFacts, need: Need): WorkerAccess {
    if (member !== undefined && (need !== "ready" || member.status === "ready")) return member.workerAccess;
    if (need === "listening" && startingAccess !== undefined) return startingAccess;
    throw this.#notReady(waitingFor ?? "it cannot serve requests");
  }

  #host(): HostFacts {
    const host = this.#read();
    if (typeof host?.hostname !== "string") throw this.#whyNoHost();
    if (host.hostname === hostname()) return host;
    const message = `${this.#directory} was last hosted by process ${host.pid} on ${host.hostname}; run this on that machine or in that container`;
    throw new EtcdError("member-elsewhere", GrpcCode.FailedPrecondition, message);
  }

  #read(): HostFacts | undefined {
    try {
      return readHostFile(this.#directory);
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException;
      if (code === "ENOTDIR") return undefined;
      const advice = code === "EACCES" || code === "EPERM" ? "; run this as the application's user" : "";
      const text = `cannot read ${this.#directory}: ${message}${advice}`;
      throw new EtcdError("data-directory-unreadable", GrpcCode.PermissionDenied, text, { cause });
    }
  }

  #whyNoHost(): EtcdError {
    const directory = this.#directory;
    if (existsSync(join(directory, "host"))) {
      return new EtcdError(
        "member-not-running",
        GrpcCode.Unavailable,
        `no member of joinCluster runs in ${directory}; start the application`,
      );
    }
    if (existsSync(join(directory, "member"))) {
      const message = `${directory} has not been used by joinCluster; reach a member of startEtcd or the holdfast command at its client URL`;
      return new EtcdError("member-not-shared", GrpcCode.FailedPrecondition, message);
    }
    const problem = existsSync(directory) ? "is not a data directory" : "does not exist";
    return new EtcdError("not-a-data-directory", GrpcCode.NotFound, `${directory} ${problem}; pass the dataDir of the running application`);
  }

  #ended({ pid }: HostFacts, cause?: unknown): EtcdError {
    const message = `no member runs in ${this.#directory}: its host, process ${pid}, has ended or runs in another container`;
    return new EtcdError("member-not-running", GrpcCode.Unavailable, message, { cause });
  }

  #notReady(reason: string): EtcdError {
    return new EtcdError("not-ready", GrpcCode.Unavailable, `the member in ${this.#directory} is not ready: ${reason}`);
  }
}
