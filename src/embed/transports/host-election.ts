/**
 * Decides when this process becomes the host of a shared member, if the processes of its data
 * directory have different options. Only the host's options are in effect, so a script that becomes
 * the host turns off the application's backup and ports.
 *
 * A process that lacks some of the last host's options therefore lets the others go first, and a host
 * hands the member over to a process that outranks it. Every process warns of other options without
 * effect. Rejecting it would break each rolling change of an option.
 *
 * Invariant: a host that has handed over competes again after the head start. So the member returns
 * to it if the requester has exited, or cannot start the member.
 */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { ConfigError } from "../../config/config.ts";
import type { HostDirectory } from "./host-directory.ts";
import type { HostFacts } from "./host-file.ts";
import { dutiesBeyond, type HostOptions, hasPeers, notInEffect, outranks } from "./host-options.ts";

/** How long a process with fewer options leaves a free lock to the others. */
const HEAD_START_MS = 1000;

export interface HostElectionOptions {
  readonly dataDirectory: string;
  readonly directory: HostDirectory;
  /** Those of this process. */
  readonly options: HostOptions;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onWarning: (code: string, text: string) => void;
}

export class HostElection {
  readonly #options: HostElectionOptions;
  /** The last other process that was seen to host. */
  #host: HostFacts | undefined;
  /** The instance of the last host that served. */
  #served: string | undefined;
  /** Set once after each such host, so that workers in a crash loop cannot keep this process waiting. */
  #abstainsUntilMs: number | undefined;
  #lastWarning = "";

  constructor(options: HostElectionOptions) {
    this.#options = options;
  }

  /**
   * Whether this process lacks the peers that the last host had. It must then not create a cluster,
   * which would be a second one.
   */
  get lacksPeers(): boolean {
    return hasPeers(this.#host?.options ?? {}) && !hasPeers(this.#options.options);
  }

  /** Whether this process, as the host, has a request to hand the member over. */
  get isOutranked(): boolean {
    const { directory, options } = this.#options;
    const { request } = directory;
    return request !== undefined && outranks(request, options);
  }

  /** Frees the lock for the requester. The member must be closed. */
  async resign(): Promise<void> {
    const { clock, directory } = this.#options;
    await directory.release();
    this.#abstainsUntilMs = clock.monotonicMs() + HEAD_START_MS;
  }

  /** Returns true if this process has become the host. @throws the system's error */
  async tryToHost(): Promise<boolean> {
    const { clock, directory, options, dataDirectory } = this.#options;
    if (clock.monotonicMs() < (this.#abstainsUntilMs ?? Number.NEGATIVE_INFINITY)) return false;
    if (!(await directory.tryToHost())) return false;
    const last = this.#host?.options ?? {};
    const lost = notInEffect(last, options).filter((name) => !(name in options));
    const yields = this.isOutranked || (lost.length > 0 && !outranks(options, last));
    if (yields && this.#abstainsUntilMs === undefined) {
      // Only taking the lock shows that it is free.
      await this.resign();
      return false;
    }
    directory.setRequest(undefined);
    const advice = "they are off until a process that has them becomes the host. If this is a script, make it call attach";
    this.#warn(lost, `the previous host of ${dataDirectory} had them, and this process has taken over without them; ${advice}`);
    return true;
  }

  /** Call it at each poll with the running host. Returns false while that host is to hand over. */
  follow(host: HostFacts): boolean {
    const { options, dataDirectory, directory } = this.#options;
    if (host.options === undefined) {
      const message = `process ${host.pid} hosts ${dataDirectory} with a release that is too old to run beside this one; stop it first`;
      throw new ConfigError([{ setting: "dataDir", message }]);
    }
    if (host.member !== undefined && host.instance !== this.#served) {
      this.#served = host.instance;
      this.#abstainsUntilMs = undefined;
    }
    // Only at the start, because a later change of the host must not end a running process.
    if (this.#host === undefined) this.#checkProtection(host.pid, host.options);
    this.#host = host;
    if (outranks(options, host.options)) {
      if (!outranks(directory.request ?? {}, host.options)) directory.setRequest(options);
      return false;
    }
    const advice =
      "They take effect when a process that has them becomes the host. If the host is a script, end it, and make it call attach";
    this.#warn(
      notInEffect(options, host.options),
      `process ${host.pid} hosts the member of ${dataDirectory} with other options. ${advice}`,
    );
    return true;
  }

  /** A process must not write without its backup or its peers because the member cannot move to it. */
  #checkProtection(pid: number, host: HostOptions): void {
    const { options, dataDirectory } = this.#options;
    const missing =
      "backupUrl" in options && !("backupUrl" in host) ? "backupUrl" : hasPeers(options) && !hasPeers(host) ? "peers or dns" : "";
    const dropped = dutiesBeyond(host, options);
    if (missing === "" || dropped.length === 0) return;
    const finding = `process ${pid} hosts ${dataDirectory} without ${missing}, and this process cannot take over without its ${dropped.join(", ")}`;
    throw new ConfigError([{ setting: "dataDir", message: `${finding}; give both the same options, or stop that process first` }]);
  }

  #warn(names: readonly string[], why: string): void {
    const [before, list] = [this.#lastWarning, names.join(", ")];
    this.#lastWarning = list;
    if (list === "" || list === before) return;
    const text = `these options of joinCluster are not in effect: ${list}; ${why}`;
    this.#options.logger.warn({ reason: text }, "the host has other options");
    // Later, so that an exception in the program's callback cannot stop the member.
    queueMicrotask(() => this.#options.onWarning("HOLDFAST_OPTIONS_NOT_IN_EFFECT", text));
  }
}
