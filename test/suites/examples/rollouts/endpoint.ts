/** Requests to one replica: to its application, and to its member's JSON gateway. None is retried. */

import { type ClosableFetch, nodeFetch } from "../../../../src/client/transports/node-fetch.ts";

const TIMEOUT_MS = 30_000;
export const ROOT_USER = { name: "root", password: "secret" } as const;

export class Endpoint {
  readonly #host: string;
  readonly #secrets: readonly string[] | undefined;
  #token: string | undefined;

  constructor(host: string, secrets?: readonly string[]) {
    this.#secrets = secrets;
    this.#host = host;
  }

  withSecrets(secrets: readonly string[] | undefined): Endpoint {
    return new Endpoint(this.#host, secrets);
  }

  app<Result>(method: string, path: string, body?: unknown): Promise<Result> {
    return this.#call(method, `8080${path}`, body);
  }

  member<Result>(path: string, body: object = {}): Promise<Result> {
    return this.#call("POST", `2379/v3/${path}`, body);
  }

  async isMemberReady(): Promise<boolean> {
    return (await this.#fetch("GET", "2379/readyz", undefined)).ok;
  }

  async authenticate(): Promise<void> {
    this.#token = (await this.member<{ token: string }>("auth/authenticate", ROOT_USER)).token;
  }

  /** How often each key has been written. */
  async versions(): Promise<ReadonlyMap<string, number>> {
    const all = { key: btoa("\0"), range_end: btoa("\0"), keys_only: true };
    const { kvs = [] } = await this.member<{ kvs?: { key: string; version: string }[] }>("kv/range", all);
    return new Map(kvs.map(({ key, version }) => [atob(key), Number(version)]));
  }

  async #call<Result>(method: string, target: string, body: unknown): Promise<Result> {
    const response = await this.#fetch(method, target, body);
    if (!response.ok) throw new Error(`${method} ${response.url}: ${response.status} ${await response.text()}`);
    return (await response.json()) as Result;
  }

  async #fetch(method: string, target: string, body: unknown): Promise<Response> {
    const headers = { "content-type": "application/json", ...(this.#token === undefined ? {} : { authorization: this.#token }) };
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    if (this.#secrets !== undefined && method === "POST" && target.startsWith("2379")) {
      const secure = nodeFetch("https:", { secrets: this.#secrets }) as ClosableFetch;
      try {
        const response = await secure.fetch(`https://${this.#host}:${target}`, {
          method,
          headers,
          body: JSON.stringify(body),
          signal,
          cache: "no-store",
        });
        return new Response(await response.arrayBuffer(), { status: response.status });
      } finally {
        secure.close();
      }
    }
    return fetch(`http://${this.#host}:${target}`, { method, headers, body: JSON.stringify(body) ?? null, signal });
  }
}
