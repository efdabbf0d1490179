/** Connects the health checks and the web console, if it is enabled, to an embedded member. */

import { join } from "node:path";
import type { Vitals } from "../../api/diagnostics.contract.ts";
import { type ConsoleRecorder, consolePlugin, consoleServiceOf, openRecorder } from "../../console/server/index.ts";
import { FreeSpace, StartRecord } from "../../observability/diagnostics/index.ts";
import type { HttpAppOptions } from "../../transports/index.ts";
import type { EmbedContext } from "../instance/context.ts";
import { exposureOf, openClientUrls } from "../instance/exposure.ts";
import { consoleMode, consoleUrl } from "./console-url.ts";

export class MemberConsole {
  readonly #context: EmbedContext;
  #recorder: ConsoleRecorder | undefined;
  #opening: Promise<void> | undefined;
  readonly #startedMs: number;
  readonly #freeSpace: FreeSpace;
  #starts: StartRecord | undefined;
  #instance: string | undefined;

  constructor(context: EmbedContext) {
    this.#context = context;
    this.#freeSpace = new FreeSpace(context);
    this.#startedMs = context.clock.monotonicMs();
  }

  httpPlugin(): HttpAppOptions["plugin"] {
    const mode = consoleMode(this.#context.config);
    if (mode === "off") return undefined;
    return consolePlugin({ mode, service: () => consoleServiceOf(this.#context.server(), () => this.#recorder) });
  }

  logUrl(clientUrls: readonly string[]): void {
    const { logger } = this.#context;
    const mode = consoleMode(this.#context.config);
    if (mode === "off") return;
    const { listen } = this.#context.config;
    const urls = listen.clientHttp.length > 0 ? listen.clientHttp.map(({ url }) => url) : clientUrls;
    if (urls.length === 0) return;
    const authenticates = this.#context.config.server.clientCertAuth || this.#context.server().state.auth.enabled;
    const address = consoleUrl(urls, mode !== "auto" || authenticates);
    if (address !== undefined) logger.info({ address, mode }, "serving the console");
    else
      logger.info(
        { mode },
        "not serving the console: anyone who can reach the client URLs could change the store; pass --console on to serve it anyway",
      );
  }

  /** A member without client URLs begins to record at the first of these requests. */
  async vitals(): Promise<Vitals> {
    const [{ processVitals }] = await Promise.all([
      import("../../observability/diagnostics/process/process-vitals.ts"),
      this.openRecorder(),
    ]);
    const { config, metrics, tls } = this.#context;
    const hasAuthentication = this.#context.instance()?.state.auth.enabled === true;
    const openToPages =
      config.enableGrpcGateway && config.cors.includes("*") && !hasAuthentication && openClientUrls(this.#context).length > 0;
    const sources = { metrics, tls, openToPages, exposure: exposureOf(this.#context, hasAuthentication) };
    const [vitals, freeBytes] = await Promise.all([processVitals(sources, this.#recorder), this.#freeSpace.read()]);
    this.#instance ??= crypto.randomUUID();
    return { ...vitals, freeBytes, instance: this.#instance, crashes: this.#starts?.recentCrashes };
  }

  /** Call it with the data directory locked. */
  recordStart(): void {
    const { inMemory, dataDirectory } = this.#context.config.server;
    if (!inMemory) this.#starts = new StartRecord(this.#context, join(dataDirectory, "member"));
  }

  /** Loads the recorder once clients are being served. Idempotent. */
  openRecorder(): Promise<void> {
    this.#opening ??= this.#openRecorder();
    return this.#opening;
  }

  async #openRecorder(): Promise<void> {
    const { clock, logger, disk, metrics } = this.#context;
    const { inMemory, dataDirectory } = this.#context.config.server;
    // Only the console shows the timestamps of revisions.
    const keepsTimes = !inMemory && consoleMode(this.#context.config) !== "off";
    const recorder = await openRecorder({
      clock: clock.background ?? clock,
      logger,
      metrics,
      startedMs: this.#startedMs,
      member: () => (this.#context.isServing() ? this.#context.instance() : undefined),
      file: keepsTimes ? { disk, directory: join(dataDirectory, "member") } : undefined,
    });
    if (!this.#context.signal.aborted) this.#recorder = recorder;
    else await recorder.close();
  }

  async close(isGraceful: boolean): Promise<void> {
    await this.#starts?.close(isGraceful);
    await this.#recorder?.close();
  }
}
