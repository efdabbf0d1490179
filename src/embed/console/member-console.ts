/** Connects the web console, if it is enabled, to an embedded member. */

import { join } from "node:path";
import type { HttpAppOptions } from "../../serving/index.ts";
import { type EmbedContext, isClosing } from "../context.ts";
import type { ConsoleRecorder } from "./recorder.ts";
import { consoleMode, consoleUrl } from "./url.ts";

export class MemberConsole {
  readonly #context: EmbedContext;
  #recorder: ConsoleRecorder | undefined;

  constructor(context: EmbedContext) {
    this.#context = context;
  }

  httpOptions(): HttpAppOptions["console"] {
    const mode = consoleMode(this.#context.config);
    if (mode === "off") return undefined;
    const certificates = async () =>
      (await import("./certificate-times.ts")).certificateTimes(this.#context.tls.client, this.#context.tls.peer);
    return { mode, service: () => this.#context.server().console(() => this.#recorder, certificates) };
  }

  logUrl(clientUrls: readonly string[]): void {
    const { logger } = this.#context;
    const mode = consoleMode(this.#context.config);
    if (mode === "off") return;
    const { listen } = this.#context.config;
    const urls = listen.clientHttp.length > 0 ? listen.clientHttp.map(({ url }) => url) : clientUrls;
    const authenticates = this.#context.config.server.clientCertAuth || this.#context.server().state.auth.enabled;
    const address = consoleUrl(urls, mode !== "auto" || authenticates);
    if (address !== undefined) logger.info({ address, mode }, "serving the console");
    else
      logger.info(
        { mode },
        "not serving the console: anyone who can reach the client URLs could change the store; pass --console on to serve it anyway",
      );
  }

  /** Loads the console's recorder once clients are being served. */
  async openRecorder(): Promise<void> {
    const { clock, logger, disk, metrics } = this.#context;
    const { inMemory, dataDirectory } = this.#context.config.server;
    if (consoleMode(this.#context.config) === "off") return;
    const { ConsoleRecorder: Recorder } = await import("./recorder.ts");
    const recorder = await Recorder.open({
      clock,
      logger,
      metrics,
      member: () => (this.#context.status() === "ready" ? this.#context.instance() : undefined),
      file: inMemory ? undefined : { disk, directory: join(dataDirectory, "member") },
    });
    if (!isClosing(this.#context)) this.#recorder = recorder;
    else await recorder.close();
  }

  close(): Promise<void> | undefined {
    return this.#recorder?.close();
  }
}
