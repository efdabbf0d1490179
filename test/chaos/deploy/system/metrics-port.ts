/**
 * The metrics port without sockets and without a router. The member's own listener and health
 * routes run on it.
 */
import { EventEmitter } from "node:events";
import type { FastifyInstance } from "fastify";
import { type HealthOptions, healthRoutes } from "../../../../src/transports/http/health.ts";
import { currentContainer } from "./current.ts";

export interface ProbeResponse {
  readonly status: number;
  readonly text: string;
}

type Route = (request: { readonly originalUrl: string }, reply: Reply) => unknown;

export class MetricsPort {
  readonly routes = new Map<string, Route>();
  isServing = false;

  /** Call it inside the container. */
  get(path: string): Promise<ProbeResponse> {
    const route = this.isServing ? this.routes.get(path) : undefined;
    if (route === undefined) return Promise.resolve({ status: 0, text: "the port does not respond" });
    return new Promise((resolve) => route({ originalUrl: path }, new Reply(resolve)));
  }
}

class Reply {
  readonly raw = new EventEmitter();
  readonly #onSent: (response: ProbeResponse) => void;
  #status = 200;

  constructor(onSent: (response: ProbeResponse) => void) {
    this.#onSent = onSent;
  }

  readonly type = (): this => this;
  readonly headers = (): this => this;

  code(status: number): this {
    this.#status = status;
    return this;
  }

  send(text: string): this {
    this.#onSent({ status: this.#status, text: text.trim() });
    return this;
  }
}

export async function buildMetricsApp(options: HealthOptions): Promise<{ close(): Promise<void> }> {
  const { routes } = currentContainer().metricsPort;
  await healthRoutes({ get: (path: string, route: Route) => routes.set(path, route) } as unknown as FastifyInstance, options);
  return { close: async () => routes.clear() };
}

export class ClientPort {
  readonly #port = currentContainer().metricsPort;
  readonly listen = async (): Promise<void> => undefined;

  serve(): void {
    this.#port.isServing = true;
  }

  async close(): Promise<void> {
    this.#port.isServing = false;
  }
}
