/**
 * Validates client options at run time, since untyped programs and configuration files can pass
 * anything. Errors name the invalid option and are thrown before anything is sent.
 */

import type { ClientOptions } from "./client.ts";
import { InvalidUseError } from "./errors.ts";
import { describe } from "./ids.ts";
import { FLAG, OptionNames } from "./option-names.ts";
import type { ClientTls } from "./transports/tls.ts";

const CLIENT_OPTIONS = new OptionNames<ClientOptions & Record<"tls" | "secret", unknown>>({
  endpoints: true,
  transport: true,
  tls: true,
  secret: true,
  credentials: true,
  timeoutMs: true,
  watchSilenceMs: true,
  clock: true,
});

export const TLS_OPTIONS = new OptionNames<Omit<ClientTls, "secrets">>({
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  serverName: true,
  rejectUnauthorized: FLAG,
});

/** @throws InvalidUseError */
export function checkOptions(options: object): void {
  if (typeof options !== "object" || options === null)
    throw new InvalidUseError('a client needs options, such as { endpoints: ["http://127.0.0.1:2379"] }');
  CLIENT_OPTIONS.check("createClient", options);
  const { endpoints, credentials, timeoutMs, watchSilenceMs } = options as Readonly<Record<string, unknown>>;
  if (!Array.isArray(endpoints)) throw new InvalidUseError(`endpoints must be a list of URLs, not ${describe(endpoints)}`);
  for (const endpoint of endpoints)
    if (typeof endpoint !== "string") throw new InvalidUseError(`an endpoint must be a URL, not ${describe(endpoint)}`);
  checkMilliseconds("timeoutMs", timeoutMs);
  checkMilliseconds("watchSilenceMs", watchSilenceMs);
  if (credentials !== undefined) checkCredentials(credentials);
}

function checkMilliseconds(name: string, value: unknown): void {
  if (value === undefined || (typeof value === "number" && value >= 0)) return;
  throw new InvalidUseError(`${name} must be a number of milliseconds, not ${describe(value)}`);
}

function checkCredentials(credentials: unknown): void {
  const { username, password } = Object(credentials) as Readonly<Record<string, unknown>>;
  // Never include the value in the error: it may contain the password.
  if (typeof username === "string" && typeof password === "string") return;
  throw new InvalidUseError("credentials must be { username, password }, both strings");
}
