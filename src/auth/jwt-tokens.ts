/**
 * JWT tokens. They are signed and not stored, so every member with the key accepts them, even after
 * a restart. A token holds the auth revision at which it was issued, and the next change to users
 * or roles outdates it.
 */
import { createPrivateKey, createPublicKey, type KeyObject } from "node:crypto";
import type * as Jose from "jose";
import { rpcError } from "../api/index.ts";
import { utf8Bytes, utf8TextStrict } from "../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import type { Identity } from "./auth-store.ts";
import type { TokenGrant, TokenProvider, TokenSecret } from "./tokens.ts";

export const JWT_METHODS = [
  ...(["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"] as const),
  ...(["ES256", "ES384", "ES512", "EdDSA", "HS256", "HS384", "HS512"] as const),
] as const;
export type JwtMethod = (typeof JWT_METHODS)[number];

export interface JwtTokensOptions {
  readonly method: JwtMethod;
  /**
   * A public key or certificate in PEM. Derived from the private key by default. Not used for HS
   * methods.
   */
  readonly publicKey?: Uint8Array | undefined;
  /**
   * A private key in PEM, or the secret for HS methods. Without it, tokens can only be verified.
   */
  readonly privateKey?: Uint8Array | undefined;
  /** How long a token lives. */
  readonly ttlMs: number;
  /**
   * Milliseconds since the Unix epoch. Tokens use wall-clock time because other systems may issue
   * them.
   */
  readonly wallMs: () => number;
}

/**
 * The JWT keys are unusable. The member must not start, because it would reject or accept every
 * login.
 */
export class JwtKeyError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("jwt-key", GrpcCode.InvalidArgument, message, options);
    this.name = "JwtKeyError";
  }
}

const RSA_BITS_MIN = 2048;
const TOKEN_CHARS_MAX = 65_536;
/** Stricter than the decoder below, which forgives padding. */
const TOKEN_FORM = /^[\w-]+\.[\w-]+\.[\w-]+$/;
/**
 * The size of the cache of verified tokens, which saves a verification on a caller's next request.
 */
const VERIFIED_MAX = 4096;

type Key = KeyObject | Uint8Array;
type Library = typeof Jose;

interface Claims {
  readonly username: string;
  readonly revision: number;
  /** Milliseconds since the epoch, or infinity if the token does not expire. */
  readonly endMs: number;
  readonly startMs: number;
}

export class JwtTokens implements TokenProvider {
  readonly #jose: Library;
  readonly #method: JwtMethod;
  readonly #verifyKey: Key;
  readonly #signKey: Key | undefined;
  readonly #ttlMs: number;
  readonly #wallMs: () => number;
  /** In the order of last use. */
  readonly #verified = new Map<string, Claims>();

  private constructor(jose: Library, options: JwtTokensOptions, verifyKey: Key, signKey: Key | undefined) {
    this.#jose = jose;
    this.#method = options.method;
    this.#verifyKey = verifyKey;
    this.#signKey = signKey;
    this.#ttlMs = options.ttlMs;
    this.#wallMs = options.wallMs;
  }

  /**
   * Tests the keys. @throws JwtKeyError if they are missing, unreadable, or do not match the method
   * or each other
   */
  static async create(options: JwtTokensOptions): Promise<JwtTokens> {
    const { verifyKey, signKey } = keysOf(options);
    rejectShortKey(verifyKey);
    // Loaded lazily, because it is slow to load and most members never need it.
    const jose = await import("jose");
    const tokens = new JwtTokens(jose, options, verifyKey, signKey);
    try {
      if (signKey !== undefined) await jose.compactVerify(await tokens.#sign({}), verifyKey, { algorithms: [options.method] });
      else await refusesForeign(jose, verifyKey, options.method);
    } catch (error) {
      throw new JwtKeyError(`auth: the keys do not fit the sign-method ${options.method}`, { cause: error });
    }
    return tokens;
  }

  identify(token: string): Identity | Promise<Identity> {
    const known = this.#verified.get(token);
    if (known === undefined) return this.#verify(token);
    this.#verified.delete(token);
    this.#requireCurrent(known);
    this.#verified.set(token, known);
    return known;
  }

  async #verify(token: string): Promise<Identity> {
    if (token.length > TOKEN_CHARS_MAX || !TOKEN_FORM.test(token)) throw rpcError("invalid-auth-token");
    let payload: Uint8Array;
    try {
      ({ payload } = await this.#jose.compactVerify(token, this.#verifyKey, { algorithms: [this.#method] }));
    } catch (error) {
      throw rpcError("invalid-auth-token", { cause: error });
    }
    const claims = claimsOf(payload);
    if (claims === undefined) throw rpcError("invalid-auth-token");
    this.#requireCurrent(claims);
    if (this.#verified.size >= VERIFIED_MAX) {
      const [oldest] = this.#verified.keys();
      if (oldest !== undefined) this.#verified.delete(oldest);
    }
    this.#verified.set(token, claims);
    return claims;
  }

  #requireCurrent({ startMs, endMs }: Claims): void {
    const now = this.#wallMs();
    if (now >= endMs || now < startMs) throw rpcError("invalid-auth-token");
  }

  prepare(): TokenSecret {
    return { secret: "", replicated: "" };
  }

  remember(): void {}

  issue({ username, revision }: TokenGrant): Promise<string> {
    return this.#sign({ exp: Math.floor((this.#wallMs() + this.#ttlMs) / 1000), revision, username });
  }

  async #sign(claims: object): Promise<string> {
    if (this.#signKey === undefined) throw rpcError("verify-only-key");
    const payload = utf8Bytes(JSON.stringify(claims));
    return new this.#jose.CompactSign(payload).setProtectedHeader({ alg: this.#method, typ: "JWT" }).sign(this.#signKey);
  }

  /** A change of the user is a change of the auth revision, which outdates the token. */
  forgetUser(): void {}

  forgetAll(): void {
    this.#verified.clear();
  }
}

function keysOf({ method, publicKey, privateKey }: JwtTokensOptions): { verifyKey: Key; signKey: Key | undefined } {
  if (method.startsWith("HS")) {
    if (privateKey === undefined || privateKey.length === 0) throw new JwtKeyError("auth: missing key data");
    return { verifyKey: privateKey, signKey: privateKey };
  }
  try {
    const signKey = privateKey === undefined ? undefined : createPrivateKey(pem(privateKey));
    if (publicKey !== undefined) return { verifyKey: createPublicKey(pem(publicKey)), signKey };
    if (signKey !== undefined) return { verifyKey: createPublicKey(signKey), signKey };
  } catch (error) {
    throw new JwtKeyError(`auth: cannot read the keys for the sign-method ${method}`, { cause: error });
  }
  throw new JwtKeyError("auth: missing key data");
}

/** etcd accepts such a key, but RFC 7518 and the library do not. */
function rejectShortKey(key: Key): void {
  const bits = key instanceof Uint8Array ? undefined : key.asymmetricKeyDetails?.modulusLength;
  if (bits === undefined || bits >= RSA_BITS_MIN) return;
  const remedy = "create a new pair with `openssl genrsa 2048`, and give it to all members; clients then log in again";
  throw new JwtKeyError(`auth: the RSA key of --auth-token has ${bits} bits, but must have at least ${RSA_BITS_MIN}; ${remedy}`);
}

function pem(bytes: Uint8Array): string {
  return utf8TextStrict(bytes) ?? "";
}

/**
 * Verifies a bogus token. A key that suits the method reports a bad signature, and any other key
 * fails differently.
 */
async function refusesForeign(jose: Library, key: Key, method: JwtMethod): Promise<void> {
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString("base64url");
  try {
    await jose.compactVerify(`${part({ alg: method })}.${part({})}.${Buffer.alloc(64).toString("base64url")}`, key, {
      algorithms: [method],
    });
  } catch (error) {
    if ((error as { code?: unknown }).code !== "ERR_JWS_SIGNATURE_VERIFICATION_FAILED") throw error;
  }
}

/**
 * Returns undefined unless the claims have a user name and a revision. As in etcd's JWT library, a
 * token without `exp` never expires.
 */
function claimsOf(payload: Uint8Array): Claims | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(utf8TextStrict(payload) ?? "");
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
  if (typeof parsed !== "object" || parsed === null) return undefined;
  const { username, revision, exp, nbf } = parsed as Readonly<Record<string, unknown>>;
  if (typeof username !== "string" || typeof revision !== "number") return undefined;
  if ((exp !== undefined && typeof exp !== "number") || (nbf !== undefined && typeof nbf !== "number")) return undefined;
  const whole = Math.trunc(revision);
  return {
    username,
    // An invalid revision must not be taken for a later revision or for 0 (anonymous).
    revision: Number.isSafeInteger(whole) && whole >= 0 ? whole : -1,
    endMs: exp === undefined ? Number.POSITIVE_INFINITY : exp * 1000,
    startMs: nbf === undefined ? Number.NEGATIVE_INFINITY : nbf * 1000,
  };
}
