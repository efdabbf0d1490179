/**
 * Validates client options at run time, since untyped programs and configuration files can pass
 * anything. Errors name the invalid option and are thrown before anything is sent.
 */

import { InvalidUseError } from "./errors.ts";
import { describe } from "./ids.ts";
import { OptionNames } from "./option-names.ts";
import type { ClientTls } from "./tls.ts";

const NAMES = ["endpoints", "transport", "tls", "secret", "credentials", "timeoutMs", "watchSilenceMs", "clock"];
/** Names that other clients use for the same options, for "did you mean" hints. */
const OTHER_NAMES: Readonly<Record<string, string>> = {
  endpoint: "endpoints",
  hosts: "endpoints",
  url: "endpoints",
  auth: "credentials",
  timeout: "timeoutMs",
  dialTimeout: "timeoutMs",
};

export const TLS_OPTIONS = new OptionNames<Omit<ClientTls, "secrets">>({
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  serverName: true,
  rejectUnauthorized: true,
});

/** @throws InvalidUseError */
export function checkOptions(options: object): void {
  if (typeof options !== "object" || options === null)
    throw new InvalidUseError('a client needs options, such as { endpoints: ["http://127.0.0.1:2379"] }');
  for (const name of Object.keys(options)) {
    if (NAMES.includes(name)) continue;
    const meant = OTHER_NAMES[name];
    throw new InvalidUseError(
      `unknown client option ${name}; ${meant === undefined ? `valid options are ${NAMES.join(", ")}` : `did you mean ${meant}?`}`,
    );
  }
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
