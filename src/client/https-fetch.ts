/**
 * A `fetch` on Node's HTTP modules. For `https://` endpoints, it trusts the same CAs as the other
 * transports and accepts custom certificates. Unlike Node's `fetch`, it never ends a quiet response.
 */
import { concatBytes } from "../base/bytes/bytes.ts";
import { builtin } from "../base/system/builtin.ts";
import { portableClock } from "./clock.ts";
import { InvalidUseError } from "./errors.ts";
import type { ByteReader, Fetch } from "./http.ts";
import type { ClientTls } from "./tls.ts";

/**
 * The subset of `node:https` that is used. It is loaded at run time, so browser bundlers never see
 * the import.
 */
interface Https {
  readonly Agent: new (options: object) => Agent;
  request(url: string, options: object, onResponse: (response: Incoming) => void): Outgoing;
}
interface Agent {
  createConnection?: (where: { readonly host: string; readonly port: number }) => unknown;
  destroy(): void;
}
interface Outgoing {
  on(event: "error", listener: (error: unknown) => void): void;
  end(body: string): void;
  setSocketKeepAlive(enable: boolean, idleMs: number): void;
}
interface Incoming extends AsyncIterable<Uint8Array> {
  readonly statusCode?: number;
  destroy(): void;
}

/** After this idle time, TCP checks whether the other end of a quiet response is still there. */
const TCP_KEEP_ALIVE_MS = 15_000;

export interface ClosableFetch {
  readonly fetch: Fetch;
  /** Closes the keep-alive connections. */
  close(): void;
}

/** Whether this runtime allows custom certificates and verification. */
export function hasHttps(): boolean {
  return builtin("node:https") !== undefined;
}

/** @throws InvalidUseError if the runtime has no `node:https` */
export function fetchOver(tls: ClientTls): ClosableFetch {
  const https = builtin<Https>("node:https");
  if (https === undefined) throw new InvalidUseError("the tls option is not supported in this runtime, which handles TLS itself");
  return fetchWith(https, () => agentFor(https, tls));
}

/** For `http://` endpoints. Requires {@link hasHttps}. */
export function plaintextFetch(): ClosableFetch {
  const http = builtin<Https>("node:http") as Https;
  return fetchWith(http, async () => new http.Agent({ keepAlive: true }));
}

function fetchWith(https: Https, createAgent: () => Promise<Agent>): ClosableFetch {
  let agent: Promise<Agent> | undefined;
  let closed = false;
  const fetch: Fetch = async (url, { method, headers, body, signal }) => {
    agent ??= createAgent();
    const connections = await agent;
    if (closed) connections.destroy();
    return new Promise((resolve, reject) => {
      const request = https.request(url, { method, headers, signal, agent: connections }, (response) => {
        resolve({
          status: response.statusCode ?? 0,
          body: { getReader: () => readerOf(response) },
          arrayBuffer: () => wholeOf(response),
        });
      });
      request.on("error", reject);
      request.setSocketKeepAlive(true, TCP_KEEP_ALIVE_MS);
      request.end(body);
    });
  };
  const close = (): void => {
    closed = true;
    void agent?.then((connections) => connections.destroy());
  };
  return { fetch, close };
}

async function agentFor(https: Https, tls: ClientTls): Promise<Agent> {
  const { serverName, ca, rejectUnauthorized, ...rest } =
    tls.secrets === undefined ? tls : (await import("../net/tls/secret/client.ts")).withCertificates(tls);
  const given = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined));
  const { versions } = builtin<{ readonly versions: Readonly<Record<string, string>> }>("node:process") ?? { versions: {} };
  if (versions.deno !== undefined || versions.bun !== undefined) {
    // Deno and Bun do not expose certificates as Node does, so they verify them natively.
    const trust = { ...(ca === undefined ? {} : { ca }), ...(rejectUnauthorized === undefined ? {} : { rejectUnauthorized }) };
    return new https.Agent({ keepAlive: true, ...given, ...trust, ...(serverName === undefined ? {} : { servername: serverName }) });
  }
  // Loaded on demand.
  const { connectSecurely } = await import("../net/tls/connect.ts");
  const agent = new https.Agent({ keepAlive: true });
  agent.createConnection = ({ host, port }) =>
    connectSecurely({
      ...{ ...given, host, port, ca, orRuntimes: true, clock: portableClock },
      ...{ verifiedHost: serverName ?? host, verifies: rejectUnauthorized !== false },
    });
  return agent;
}

function readerOf(response: Incoming): ByteReader {
  const chunks = response[Symbol.asyncIterator]();
  return {
    async read() {
      const { done, value } = await chunks.next();
      return done === true ? { done } : { done: false, value };
    },
    cancel() {
      response.destroy();
      return Promise.resolve();
    },
  };
}

async function wholeOf(response: Incoming): Promise<ArrayBuffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of response) chunks.push(chunk);
  return new Uint8Array(concatBytes(chunks)).buffer;
}
