/** What the client tool's commands share: the global flags, server connections and the printer. */

import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { MESSAGE_BYTES_MAX } from "../../base/net/message-limits.ts";
import { shownValue } from "../../base/text/redaction.ts";
import type { TlsOptions } from "../../net/grpc-client/index.ts";
import { ExitError, type Invocation } from "../cobra/command.ts";
import type { FlagSet, FlagSpec } from "../cobra/flags.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { SECRET_FLAG, secretsOf } from "../secret-flags.ts";
import { Client } from "./client.ts";
import type { Credentials } from "./credentials.ts";
import { attachTo, type DirectoryUse } from "./data-dir.ts";
import { discoverEndpoints } from "./discovery.ts";
import type { AttachedMember, ConnectOptions } from "./endpoint.ts";
import { GrpcError, inEtcdctlWords } from "./grpc-error.ts";
import { isFormat, type Printer, printerOf } from "./printer.ts";

/** Exit statuses, which scripts look at. */
export const Status = {
  error: 1,
  badConnection: 2,
  invalidInput: 3,
  badFeature: 4,
  interrupted: 5,
  io: 6,
  badArguments: 128,
} as const;

export type Call = Invocation<ToolIo>;

export const GLOBAL_FLAGS: readonly FlagSpec[] = [
  { name: "endpoints", kind: "strings", default: ["127.0.0.1:2379"], help: "server endpoints" },
  { name: "data-dir", kind: "string", help: "the dataDir of a running joinCluster on this machine, instead of --endpoints" },
  { name: "debug", kind: "bool", help: "enable client debug logging" },
  {
    name: "write-out",
    short: "w",
    kind: "string",
    default: "simple",
    help: "set the output format (fields, json, protobuf, simple, table)",
  },
  { name: "hex", kind: "bool", help: "print keys and values, or ids, in hexadecimal" },
  { name: "dial-timeout", kind: "duration", default: "2s", help: "timeout for the initial authentication" },
  { name: "command-timeout", kind: "duration", default: "5s", help: "timeout for short-running commands" },
  { name: "keepalive-time", kind: "duration", default: "2s", help: "idle time before a keep-alive ping is sent" },
  { name: "keepalive-timeout", kind: "duration", default: "6s", help: "timeout for a keep-alive ping" },
  { name: "max-request-bytes", kind: "int", help: "maximum request size in bytes (0 means 2 MiB)" },
  { name: "max-recv-bytes", kind: "int", help: "maximum response size in bytes (0 means 2 GiB)" },
  { name: "insecure-transport", kind: "bool", default: true, help: "disable TLS unless the endpoint's scheme requires it" },
  { name: "insecure-discovery", kind: "bool", default: true, help: "accept SRV records of endpoints without TLS" },
  { name: "insecure-skip-tls-verify", kind: "bool", help: "do not verify the server's certificate (for tests only)" },
  { name: "cert", kind: "string", help: "the client's TLS certificate (file)" },
  { name: "key", kind: "string", help: "the client's TLS key (file)" },
  { name: "cacert", kind: "string", help: "CA certificates for verifying servers (file)" },
  SECRET_FLAG,
  { name: "auth-jwt-token", kind: "string", help: "a token to authenticate with, instead of --user and --password" },
  { name: "user", kind: "string", help: "username[:password] to authenticate with (prompts if the password is missing)" },
  { name: "password", kind: "string", help: "the password, when --user does not have it" },
  { name: "discovery-srv", short: "d", kind: "string", help: "domain whose SRV records name the endpoints" },
  { name: "discovery-srv-name", kind: "string", help: "service name for the SRV query" },
];

const VARIABLE_PREFIX = "ETCDCTL_";
/** Variables that a command reads for itself. */
const OTHER_VARIABLES = new Set(["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"]);

export function variableOf(flag: string): string {
  return `${VARIABLE_PREFIX}${flag.toUpperCase().replaceAll("-", "_")}`;
}

/** A line in the form of the logs of etcd's client. */
export function logLine(
  io: ToolIo,
  level: "info" | "warn" | "fatal",
  message: string,
  fields: Readonly<Record<string, unknown>> = {},
): void {
  io.stderr(`${JSON.stringify({ level, ts: new Date().toISOString(), logger: "etcd-client", msg: message, ...fields })}\n`);
}

/** Applies the environment variables. Setting both a flag and its variable is an error. */
function readVariables(io: ToolIo, flags: FlagSet): void {
  const known = new Set(OTHER_VARIABLES);
  for (const { name } of GLOBAL_FLAGS) {
    // Shells have ETCDCTL_DATA_DIR for `snapshot restore` of etcdctl 3.5. It must not redirect them.
    if (name === "data-dir") continue;
    const variable = variableOf(name);
    known.add(variable);
    const value = io.environment[variable];
    if (value === undefined || value === "") continue;
    if (flags.has(name)) {
      const text =
        "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))";
      logLine(io, "fatal", text, { "environment-variable": variable });
      throw new ExitError(Status.error);
    }
    try {
      flags.set(name, value);
    } catch (error) {
      logLine(io, "warn", "ignored an environment variable that cannot be read", {
        "environment-variable": variable,
        error: String(error),
      });
    }
  }
  for (const [name, value] of Object.entries(io.environment)) {
    if (name.startsWith(VARIABLE_PREFIX) && !known.has(name))
      logLine(io, "warn", "unrecognized environment variable", { "environment-variable": `${name}=${shownValue(name, value ?? "")}` });
  }
}

function hasEndpoints(flags: FlagSet): boolean {
  return flags.has("endpoints") || flags.has("discovery-srv");
}

/**
 * Everything that talks to servers goes through here, after a command's own arguments were checked.
 */
export class Ctl {
  readonly io: ToolIo;
  readonly flags: FlagSet;
  readonly printer: Printer;
  readonly #clients = new Set<Client>();
  #secretTls: TlsOptions | undefined;
  readonly #dataDir: string;
  #attached: AttachedMember | undefined;

  /** @throws ExitError when variables or the output format are invalid */
  constructor(call: Call) {
    this.io = call.context;
    this.flags = call.flags;
    this.#dataDir = this.flags.string("data-dir");
    if (this.flags.has("data-dir") && this.#dataDir === "") throw badArguments("--data-dir must not be empty");
    if (this.#dataDir !== "" && hasEndpoints(this.flags))
      throw badArguments("--data-dir cannot be combined with --endpoints or --discovery-srv");
    readVariables(this.io, this.flags);
    const format = this.flags.string("write-out");
    if (!isFormat(format)) throw new ExitError(Status.badFeature, "unsupported output format");
    this.printer = printerOf(format, this.flags.bool("hex"), this.io);
  }

  /** The holder of the secret is root. Certificate files take precedence over the server's variables. */
  async useSecret(): Promise<void> {
    const hasFiles = this.flags.string("cert") !== "" || this.flags.string("cacert") !== "";
    const secrets = secretsOf(this.flags, hasFiles ? { environment: {} } : this.io);
    if (secrets !== undefined) this.#secretTls = (await import("../../net/tls/secret/client.ts")).withCertificates({ secrets }, "root");
  }

  /** Finds the member of `--data-dir`, if that is set. @throws ExitError */
  async useDataDir(use: DirectoryUse): Promise<void> {
    if (this.#dataDir !== "") this.#attached = await attachTo(this.#dataDir, this.flags.durationMs("dial-timeout"), use);
  }

  /** The endpoint that stands for `--data-dir`. */
  get attachedEndpoint(): string | undefined {
    return this.#attached?.endpoint;
  }

  get timeoutMs(): number {
    return this.flags.durationMs("command-timeout");
  }

  /** The endpoints to use. @throws ExitError when discovery fails */
  endpoints(): Promise<readonly string[]> {
    if (this.#attached !== undefined) return Promise.resolve([this.#attached.endpoint]);
    const domain = this.flags.string("discovery-srv");
    const secured = (url: string): string => (this.#secretTls === undefined ? url : url.replace(/^http:/, "https:"));
    if (domain === "") return Promise.resolve(this.flags.strings("endpoints").map(secured));
    return discoverEndpoints(domain, this.flags.string("discovery-srv-name"), { insecure: this.flags.bool("insecure-discovery") });
  }

  /**
   * A client that has authenticated, if credentials were given. @throws ExitError when that is not
   * possible
   */
  async connect(endpoints?: readonly string[], overrides: ConnectOverrides = {}): Promise<Client> {
    const { flags, io } = this;
    const chosen = endpoints ?? (await this.endpoints());
    if (chosen.length === 0) throw new ExitError(Status.badConnection, "etcdclient: no available endpoints");
    const credentials = overrides.credentials ?? (await this.credentials());
    const client = new Client(
      {
        endpoints: chosen,
        ...this.connectOptions(overrides.tls),
        maxSendBytes: Number(flags.integer("max-request-bytes")) || 2 * 1024 * 1024,
      },
      credentials,
      (message, fields) => logLine(io, "warn", message, fields),
    );
    this.#clients.add(client);
    try {
      await client.authenticate(flags.durationMs("dial-timeout"));
    } catch (error) {
      this.close();
      if (error instanceof GrpcError) throw new ExitError(Status.badConnection, error.message);
      throw error;
    }
    return client;
  }

  /** @throws ExitError when the TLS files are invalid */
  connectOptions(paths?: TlsPaths): ConnectOptions {
    const { flags } = this;
    const files = paths ?? {
      cert: flags.string("cert"),
      key: flags.string("key"),
      ca: flags.string("cacert"),
      // Skipping certificate verification implies TLS.
      insecure: flags.bool("insecure-transport") && !flags.bool("insecure-skip-tls-verify"),
    };
    const tls = paths === undefined ? this.#secretTls : undefined;
    return {
      ...(tls === undefined ? readTls(files, flags.bool("insecure-skip-tls-verify")) : { tls, secureTls: tls }),
      keepaliveMs: flags.durationMs("keepalive-time"),
      keepaliveTimeoutMs: flags.durationMs("keepalive-timeout"),
      connectTimeoutMs: 20_000,
      maxRecvBytes: Number(flags.integer("max-recv-bytes")) || MESSAGE_BYTES_MAX,
      attached: this.#attached,
    };
  }

  close(): void {
    for (const client of this.#clients) client.close();
    this.#clients.clear();
  }

  /** Prompts for a missing password. */
  async credentials(): Promise<Credentials | undefined> {
    const token = this.flags.string("auth-jwt-token");
    const user = this.flags.string("user");
    if (token !== "") {
      if (user !== "") throw new ExitError(Status.badArguments, "--auth-jwt-token and --user cannot be set at the same time, choose one");
      return { token };
    }
    return user === "" ? undefined : userCredentials(this.io, user, this.flags.string("password"));
  }
}

export interface ConnectOverrides {
  readonly tls?: TlsPaths | undefined;
  readonly credentials?: Credentials | undefined;
}

export interface TlsPaths {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  readonly insecure: boolean;
}

/**
 * `name`, `name:password`, or a name with a separate password. Prompts for a missing password.
 */
export async function userCredentials(io: ToolIo, user: string, password: string): Promise<Credentials> {
  const colon = user.indexOf(":");
  if (password !== "") return { user, password };
  if (colon >= 0) return { user: user.slice(0, colon), password: user.slice(colon + 1) };
  return { user, password: await io.stdin.readSecret("Password: ") };
}

function readTls(files: TlsPaths, skipVerify: boolean): Pick<ConnectOptions, "tls" | "secureTls"> {
  const { cert, key, ca, insecure } = files;
  if ((cert === "") !== (key === "")) {
    throw new ExitError(Status.badArguments, `KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  const read = (path: string): Buffer | undefined => (path === "" ? undefined : readFile(path));
  const tls = { cert: read(cert), key: read(key), ca: read(ca), rejectUnauthorized: !skipVerify };
  checkTls(tls);
  const wanted = cert !== "" || ca !== "" || !insecure;
  return { tls: wanted ? tls : undefined, secureTls: tls };
}

/** Rejects invalid or mismatched certificate files before dialling. @throws ExitError */
function checkTls({ ca, cert, key }: Partial<Record<"ca" | "cert" | "key", Buffer | undefined>>): void {
  try {
    // OpenSSL silently skips unreadable CA certificates.
    if (ca?.includes("-----BEGIN") === true) new X509Certificate(ca);
    if (cert !== undefined && key !== undefined) createSecureContext({ cert, key });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const mismatch = code === "ERR_OSSL_X509_KEY_VALUES_MISMATCH";
    throw new ExitError(Status.badArguments, mismatch ? "tls: private key does not match public key" : `x509: ${message}`);
  }
}

function readFile(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    const missing = (error as NodeJS.ErrnoException).code === "ENOENT";
    throw new ExitError(Status.badArguments, missing ? `open ${path}: no such file or directory` : (error as Error).message);
  }
}

/** Runs a command that talks to servers; a failure becomes its exit status. */
export async function withCtl(call: Call, work: (ctl: Ctl) => Promise<void>, use: Partial<DirectoryUse> = {}): Promise<void> {
  const ctl = new Ctl(call);
  try {
    await ctl.useSecret();
    await ctl.useDataDir({ need: "started", status: Status.badConnection, ...use });
    await work(ctl);
  } catch (failure) {
    const error = inEtcdctlWords(failure);
    throw error instanceof GrpcError ? new ExitError(Status.error, error.message) : error;
  } finally {
    ctl.close();
  }
}

/** The same with a client of all endpoints. */
export function withClient(call: Call, work: (client: Client, ctl: Ctl) => Promise<void>): Promise<void> {
  return withCtl(call, async (ctl) => work(await ctl.connect(), ctl));
}

export function badArguments(message: string): ExitError {
  return new ExitError(Status.badArguments, message);
}
