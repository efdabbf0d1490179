/**
 * Decides who may use a mounted console. The member sees every forwarded request as a local one, so
 * this check is required, and anything but an explicit approval rejects the request.
 */
import { createHash, timingSafeEqual } from "node:crypto";
import type { FastifyReply, FastifyRequest } from "fastify";
import { InvalidUseError } from "../client/index.ts";

export type ConsoleAccess =
  /** HTTP Basic authentication with any user name. */
  | { readonly password: string }
  /** Must return `true` to allow the request. It runs after the app's `onRequest` hooks. */
  | { authorize(request: FastifyRequest, reply: FastifyReply): boolean | Promise<boolean> };

/** A hook that responds unless the request is allowed. */
export type Guard = (request: FastifyRequest, reply: FastifyReply) => Promise<unknown>;

/** @throws InvalidUseError */
export function guardOf(access: ConsoleAccess): Guard {
  const { password, authorize, url: _url, ...unknown } = { ...access } as Readonly<Record<string, unknown>>;
  const [option] = Object.keys(unknown);
  if (option !== undefined) throw new InvalidUseError(`console has no option "${option}"; it takes password or authorize, and url`);
  if (typeof authorize === "function" && password === undefined) {
    return async (request, reply) => {
      const isAllowed = (await authorize(request, reply)) === true;
      // The function may have responded itself, for example with a redirect to a login page.
      if (reply.sent) return reply;
      return isAllowed ? undefined : reply.code(403).send("Forbidden\n");
    };
  }
  if (typeof password === "string" && password !== "" && authorize === undefined) {
    const expected = digestOf(password);
    return async (request, reply) => {
      if (timingSafeEqual(digestOf(basicPasswordOf(request)), expected)) return undefined;
      return reply.code(401).header("www-authenticate", 'Basic realm="holdfast console", charset="UTF-8"').send("Unauthorized\n");
    };
  }
  throw new InvalidUseError(
    "the console can read and change the whole store, so it needs either console: { password } with a password that is not empty, " +
      "or console: { authorize } with a function",
  );
}

function basicPasswordOf({ headers }: FastifyRequest): string {
  const [, encoded = ""] = /^Basic (.*)$/i.exec(headers.authorization ?? "") ?? [];
  return Buffer.from(encoded, "base64").toString().split(":").slice(1).join(":");
}

/** Digests have one length, which a constant-time comparison needs. */
function digestOf(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
