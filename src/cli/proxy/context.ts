/** What both proxy commands share: the process, flags, logger and shutdown. */
import { lookup } from "node:dns/promises";
import { readFileSync } from "node:fs";
import type { Timer } from "../../base/clock.ts";
import { systemText } from "../../base/text/system-errors.ts";
import { ExitError, type Invocation } from "../cobra/command.ts";
import type { FlagSet } from "../cobra/flags.ts";
import { createLogger, type ProcessLogger } from "../log.ts";
import { type Exit, firstSignal, type ProcessIo } from "../run.ts";
import { ServiceManager } from "../systemd/service-manager.ts";

const CLOSE_MS = 5000;

/** One run of a proxy's command. */
export interface ProxyContext {
  readonly io: ProcessIo;
  readonly words: readonly string[];
  /** Set by a command that a signal has ended. */
  ending?: Exit;
  stdout(data: string | Uint8Array): void;
}

/** A service that runs until it is stopped. */
export interface Running {
  close(): Promise<void>;
  /** Resolves with the cause of a fatal failure. Absent if the proxy cannot fail. */
  readonly failed?: Promise<Error>;
}

export class ProxyRun {
  readonly io: ProcessIo;
  readonly flags: FlagSet;
  readonly log: ProcessLogger;
  readonly #context: ProxyContext;

  constructor({ context, flags }: Invocation<ProxyContext>, level: "info" | "debug" = "info") {
    const { io, words } = context;
    this.#context = context;
    this.io = io;
    this.flags = flags;
    const streams = [{ write: (text: string) => io.stderr(text) }];
    this.log = createLogger({ level, format: "json", streams, wallMs: () => io.clock.wallMs(), callerOf: io.callerOf });
    this.log.info({ args: ["holdfast", ...words] }, "Running: ");
  }

  /** Ends the run with status 1. @throws ExitError */
  refuse(message: string): never {
    return refuse(this.io, message);
  }

  /** The file that a flag names; undefined without one. @throws ExitError */
  file(flag: string): Buffer | undefined {
    const path = this.flags.string(flag);
    if (path === "") return undefined;
    try {
      return readFileSync(path);
    } catch (error) {
      return this.refuse(systemText(error, path));
    }
  }

  /** The addresses of a name. @throws ExitError */
  async resolve(host: string, what: string): Promise<readonly string[]> {
    // What an empty host listens on.
    if (host === "") return ["0.0.0.0", "::"];
    try {
      return (await lookup(host, { all: true })).map(({ address }) => address);
    } catch {
      return this.refuse(`failed to resolve ${what}: ${host}`);
    }
  }

  /** Until a signal comes, or it fails. */
  async untilStopped(running: Running): Promise<void> {
    const { io, log } = this;
    const manager = new ServiceManager({ ...io, log, notify: (socket, state) => io.notifySystemd(socket, state) });
    void manager.ready();
    const failed = running.failed?.then((error) => ({ error }));
    const first = await Promise.race([firstSignal(log, io), ...(failed === undefined ? [] : [failed])]);
    const told = manager.stopping();
    await this.#closeWithin(running);
    manager.close();
    await told;
    if ("error" in first) this.refuse(first.error.message);
    else this.#context.ending = first;
  }

  /** Exiting early is safe, because a proxy stores no data. */
  async #closeWithin(running: Running): Promise<void> {
    let timer: Timer | undefined;
    const late = new Promise<void>((resolve) => {
      timer = this.io.clock.timer(CLOSE_MS, () => {
        this.log.warn({ "waited-ms": CLOSE_MS }, "closing took too long; leaving");
        resolve();
      });
    });
    await Promise.race([running.close(), late]);
    timer?.cancel();
  }
}

/** Ends a run with status 1 and this line. @throws ExitError */
export function refuse(io: ProcessIo, line: string): never {
  io.stderr(`${line}\n`);
  throw new ExitError(1);
}

/** Of `host:port`; undefined if it is no such thing. The host may be empty, and has no brackets. */
export function splitHostPort(text: string): { readonly host: string; readonly port: number } | undefined {
  const [, bracketed, plain = "", port = ""] = /^(?:\[([^\]]*)\]|([^:[\]]*)):(\d{1,5})$/.exec(text) ?? [];
  if (port === "" || Number(port) > 65_535) return undefined;
  return { host: bracketed ?? plain, port: Number(port) };
}
