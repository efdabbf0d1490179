/**
 * Decides who may use a mounted console. The member sees every forwarded request as a local one, so
 * this check is required, and anything but an explicit approval rejects the request.
 */
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { InvalidUseError } from "../client/index.ts";
import { type ConsoleResponse, textResponse } from "./proxy.ts";

export type ConsoleAccess<Request, Response> =
  /** HTTP Basic authentication with any user name. */
  | { readonly password: string }
  /** Must return `true` to allow the request. It may respond itself, such as with a redirect. */
  | { authorize(request: Request, response: Response): boolean | Promise<boolean> };

/** Resolves with the rejection to send, or with undefined if the request is allowed. */
export type Guard = (request: Pick<IncomingMessage, "headers">, response: unknown) => Promise<ConsoleResponse | undefined>;

/** @throws InvalidUseError */
export function guardOf(access: object): Guard {
  const { password, authorize, ...unknown } = access as Readonly<Record<string, unknown>>;
  const [option] = Object.keys(unknown);
  if (option !== undefined) throw new InvalidUseError(`the console has no option "${option}"; its access check is password or authorize`);
  if (typeof authorize === "function" && password === undefined) {
    return async (request, response) => ((await authorize(request, response)) === true ? undefined : textResponse(403, "Forbidden"));
  }
  if (typeof password === "string" && password !== "" && authorize === undefined) {
    const expected = digestOf(password);
    return async ({ headers }) => {
      if (timingSafeEqual(digestOf(basicPasswordOf(headers.authorization)), expected)) return undefined;
      return textResponse(401, "Unauthorized", { "www-authenticate": 'Basic realm="holdfast console", charset="UTF-8"' });
    };
  }
  throw new InvalidUseError(
    "the console can read and change the whole store, so it needs either { password } with a password that is not empty, " +
      "or { authorize } with a function",
  );
}

/**
 * Returns a new random password for the console, and prints it to standard output. Unlike a check
 * of `Host` or of the remote address, it is safe behind any proxy. With `NODE_ENV=production` it is
 * not printed, because logs have many readers, so the console stays closed.
 */
export function developmentPassword(): string {
  const password = randomBytes(16).toString("hex");
  if (process.env.NODE_ENV === "production") console.log("holdfast console: closed, because no password is set");
  else console.log(`holdfast console: log in with any user name and the password ${password}`);
  return password;
}

function basicPasswordOf(authorization = ""): string {
  const [, encoded = ""] = /^Basic (.*)$/i.exec(authorization) ?? [];
  return Buffer.from(encoded, "base64").toString().split(":").slice(1).join(":");
}

/** Digests have one length, which a constant-time comparison needs. */
function digestOf(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
