/**
 * Decides whether this process should host, when the processes of a data directory have different
 * options. Only the host's options are in effect, so a script that has become the host would turn
 * off the application's backup and ports.
 *
 * A process that outranks the host requests that it yield. Only such processes compete for the lock
 * meanwhile, so the member keeps its options. In all other cases the host stays, and the process
 * whose options have no effect warns. Rejecting it would break every rolling change of an option.
 */
import type { Timer } from "../../base/clock.ts";
import type { HostDirectory } from "./host-directory.ts";
import type { HostFacts } from "./host-file.ts";
import { dutiesOf, hasPeers, notInEffect, outranks } from "./host-options.ts";
import { YieldRequests, type YieldRequestsOptions } from "./yield-requests.ts";

/** How long a process waits for another to yield, or to take the member back. */
const PATIENCE_MS = 10_000;
/** How long a member that was serving may be unavailable after it has moved here. */
const TRIAL_MS = 15_000;

export interface HostElectionOptions extends YieldRequestsOptions {
  readonly directory: HostDirectory;
  readonly onWarning: (code: string, text: string) => void;
}

export class HostElection {
  readonly #options: HostElectionOptions;
  readonly #requests: YieldRequests;
  /** The last other process that was seen to host. */
  #host: HostFacts | undefined;
  /** When this process began to request that a host yield. Undefined once that is settled. */
  #requestedMs: number | undefined;
  /** It outranked the last host that served. That outlasts other hosts that are only starting. */
  #displacesServing = false;
  #trial: Timer | undefined;
  /** Why the member did not start here after a host had yielded. There is no second request. */
  #startFailure: string | undefined;
  #abstainsUntilMs = Number.NEGATIVE_INFINITY;
  #lastWarning = "";

  constructor(options: HostElectionOptions) {
    this.#options = options;
    this.#requests = new YieldRequests(options);
  }

  /**
   * Whether this process lacks the peers that the last host had. It must then not create a cluster,
   * which would be a second one.
   */
  get lacksPeers(): boolean {
    return hasPeers(this.#host?.options ?? {}) && !hasPeers(this.#options.options);
  }

  /** Returns true if this process has become the host. @throws the system's error */
  async tryToHost(): Promise<boolean> {
    const { clock, directory, options, dataDirectory } = this.#options;
    if (this.#requests.isOutranked() || clock.monotonicMs() < this.#abstainsUntilMs) return false;
    if (this.#requestedMs === undefined && this.#requests.isPending()) return false;
    if (!(await directory.tryToHost())) return false;
    this.#requests.withdraw();
    const lost = notInEffect(this.#host?.options ?? {}, options).filter((name) => !(name in options));
    this.#host = undefined;
    const advice = "they are off until a process that has them runs. A script should call attach instead of joinCluster";
    this.#warn(lost, `the previous host of ${dataDirectory} had them, and this process has taken over without them; ${advice}`);
    return true;
  }

  /** Call it at each poll with the running host. True while that is expected to yield. */
  follow(host: HostFacts): boolean {
    const { clock, options, dataDirectory } = this.#options;
    if (host.member !== undefined) this.#abstainsUntilMs = Number.NEGATIVE_INFINITY;
    else if (this.#startFailure !== undefined && host.instance !== this.#host?.instance) {
      // That start may fail too, and the member must then return to a process in which it worked.
      this.#abstainsUntilMs = clock.monotonicMs() + TRIAL_MS + PATIENCE_MS;
    }
    this.#host = host;
    const isBetter = host.options !== undefined && this.#startFailure === undefined && outranks(options, host.options);
    if (host.member !== undefined) this.#displacesServing = isBetter && host.member.status === "ready";
    if (isBetter) {
      this.#requests.send();
      this.#requestedMs ??= clock.monotonicMs();
      if (clock.monotonicMs() - this.#requestedMs < PATIENCE_MS) return true;
    } else {
      this.#withdraw();
    }
    const hosts = `process ${host.pid} hosts the member of ${dataDirectory}`;
    if (host.options !== undefined) {
      const failure = this.#startFailure === undefined ? "" : `, and the member did not start in this process: ${this.#startFailure}`;
      this.#warn(
        notInEffect(options, host.options),
        `${hosts} with other options${failure}. They take effect when a process that has them becomes the host`,
      );
    } else if (host.member !== undefined) {
      // Its client URLs are all that such a host reveals.
      const doubtful = dutiesOf(options).filter((name) => name === "backupUrl" || host.member?.clientUrls.length === 0);
      this.#warn(doubtful, `${hosts} with an earlier release, which does not publish its options. Upgrade that process`, "may not be");
    }
    return false;
  }

  /** Calls `listener` when this host should yield. Returns a function that cancels it. */
  onOutranked(listener: () => void): () => void {
    return this.#requests.watch(listener);
  }

  /**
   * Call it when this process begins to host. The signal aborts if a working member has moved here
   * and does not become ready, for example because the new backup is unreachable.
   */
  startTrial(whyWaiting: () => string | undefined): AbortSignal {
    const failed = new AbortController();
    const fail = (): void => failed.abort(new Error(`it was not ready within ${TRIAL_MS / 1000} s: ${whyWaiting()}`));
    if (this.#displacesServing) this.#trial = this.#options.clock.timer(TRIAL_MS, fail);
    return failed.signal;
  }

  /** Ends the request and the trial of this process, because it serves or stops. */
  settle(): void {
    this.#withdraw();
    this.#displacesServing = false;
    this.#trial?.cancel();
  }

  /**
   * Call it when the member has failed. True if it failed to start after a host had yielded. That
   * host then takes it back, so a request never makes a process fail that could have followed.
   */
  retreat(error: unknown): boolean {
    if (this.#requestedMs === undefined && !this.#displacesServing) return false;
    this.settle();
    this.#startFailure = error instanceof Error ? error.message : String(error);
    this.#abstainsUntilMs = this.#options.clock.monotonicMs() + PATIENCE_MS;
    return true;
  }

  #withdraw(): void {
    this.#requests.withdraw();
    this.#requestedMs = undefined;
  }

  #warn(names: readonly string[], why: string, verb = "are not"): void {
    const [before, list] = [this.#lastWarning, names.join(", ")];
    this.#lastWarning = list;
    if (list === "" || list === before) return;
    const text = `these options of joinCluster ${verb} in effect: ${list}; ${why}`;
    this.#options.logger.warn({ reason: text }, "the host has other options");
    // Later, so that an exception in the program's callback cannot stop the member.
    queueMicrotask(() => this.#options.onWarning("HOLDFAST_OPTIONS_NOT_IN_EFFECT", text));
  }
}
