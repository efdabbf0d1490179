/**
 * A `fetch` for `https://` endpoints on Node. It trusts the same CAs as the other transports and
 * accepts custom certificates. Browsers handle TLS themselves.
 */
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
}
interface Incoming extends AsyncIterable<Uint8Array> {
  readonly statusCode?: number;
  destroy(): void;
}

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
  let agent: Promise<Agent> | undefined;
  let closed = false;
  const fetch: Fetch = async (url, { method, headers, body, signal }) => {
    agent ??= agentFor(https, tls);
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
  let length = 0;
  for await (const chunk of response) {
    chunks.push(chunk);
    length += chunk.length;
  }
  const whole = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole.buffer;
}
