/** What the tests of TLS share: members with certificates, and ways to knock at their doors. */
import { request } from "node:https";
import { type ConnectionOptions, connect } from "node:tls";
import type { LogFields, Logger } from "../../../src/base/logger.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../../src/index.ts";

export interface LoggedLine {
  readonly level: string;
  readonly message: string;
  readonly fields: LogFields;
}

export function recordingLogger(lines: LoggedLine[]): Logger {
  const at =
    (level: string) =>
    (fields: LogFields, message: string): void =>
      void lines.push({ level, message, fields });
  const logger: Logger = { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error"), child: () => logger };
  return logger;
}

export interface SecureMember extends AsyncDisposable {
  readonly server: EtcdServer;
  readonly lines: readonly LoggedLine[];
  readonly url: string;
  readonly port: number;
  /** Reasons for which connections were refused so far. */
  refusals(): string[];
}

/** A member in memory that clients reach over TLS, on a port of the system's choice. */
export async function secureMember(config: EtcdConfig): Promise<SecureMember> {
  const lines: LoggedLine[] = [];
  const server = await startEtcd({
    ...{ name: "secure", inMemory: true, listenPeerUrls: [], listenClientUrls: "https://127.0.0.1:0", logger: recordingLogger(lines) },
    ...config,
  });
  await server.ready;
  const url = server.clientUrls[0] ?? "";
  return {
    ...{ server, lines, url, port: Number(url.split(":").at(-1)) },
    refusals: () => lines.filter(({ message }) => message.startsWith("rejected connection")).map(({ fields }) => String(fields.error)),
    [Symbol.asyncDispose]: () => server.close(),
  };
}

export interface Answer {
  readonly status: number;
  readonly text: string;
  /** Serial number of the server's certificate, in lower-case hexadecimal. */
  readonly serial: string;
}

/** One request on a connection of its own; rejects as Node does. */
export function ask(url: string, tls: ConnectionOptions, body?: unknown): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const options = { ...tls, agent: false, method: body === undefined ? "GET" : "POST", timeout: 10_000 } as const;
    const call = request(url, options, (answer) => {
      const socket = answer.socket as ReturnType<typeof connect>;
      const serial = socket.getPeerCertificate().serialNumber.toLowerCase();
      const parts: Buffer[] = [];
      answer.on("data", (part: Buffer) => parts.push(part));
      answer.on("end", () => resolve({ status: answer.statusCode ?? 0, text: Buffer.concat(parts).toString(), serial }));
    });
    call.on("error", reject);
    call.on("timeout", () => call.destroy(new Error("no answer")));
    call.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/**
 * What comes back when these bytes are all that is said over TLS; rejects when the connection
 * breaks.
 */
export function say(port: number, tls: ConnectionOptions, bytes: string): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...tls, host: "127.0.0.1", port });
    socket.once("error", reject);
    socket.once("data", (data: Buffer) => {
      resolve(data);
      socket.destroy();
    });
    socket.once("close", () => reject(new Error("closed without an answer")));
    socket.write(bytes, "latin1");
  });
}
