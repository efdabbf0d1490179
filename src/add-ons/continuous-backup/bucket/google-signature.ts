/**
 * Signs a request with Google's V4 signature, which a request with an x-goog header needs. Google
 * Cloud Storage rejects a request with both x-goog and x-amz headers, and the AWS SDK's signature
 * always adds the latter.
 */
import { createHash, createHmac } from "node:crypto";

export interface SignedRequest {
  readonly method: string;
  /** Percent-encoded. */
  readonly path: string;
  readonly query: Readonly<Record<string, string>>;
  readonly headers: Readonly<Record<string, string>>;
}

export interface HmacKey {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

const ALGORITHM = "GOOG4-HMAC-SHA256";

/**
 * Adds x-goog headers to a PUT that the SDK has signed, and replaces the signature. It keeps the
 * SDK's time, which is corrected for clock skew. It drops the query, which is only a label.
 */
export function signedForGoogle(request: SignedRequest, added: Readonly<Record<string, string>>, key: HmacKey): SignedRequest {
  const { host = "", "x-amz-date": time = "", "x-amz-content-sha256": bodyHash = "" } = request.headers;
  const signed: Record<string, string> = { host, "x-goog-content-sha256": bodyHash, "x-goog-date": time, ...added };
  const names = Object.keys(signed).sort();
  const lines = [request.method, request.path, "", ...names.map((name) => `${name}:${signed[name]}`), "", names.join(";"), bodyHash];
  const scope = `${time.slice(0, 8)}/auto/storage/goog4_request`;
  const text = [ALGORITHM, time, scope, createHash("sha256").update(lines.join("\n")).digest("hex")].join("\n");
  const signingKey = scope.split("/").reduce(hmac, Buffer.from(`GOOG4${key.secretAccessKey}`));
  const signature = hmac(signingKey, text).toString("hex");
  const authorization = `${ALGORITHM} Credential=${key.accessKeyId}/${scope}, SignedHeaders=${names.join(";")}, Signature=${signature}`;
  const kept = Object.entries(request.headers).filter(([name]) => !/^x-amz/i.test(name));
  return { ...request, query: {}, headers: { ...Object.fromEntries(kept), ...signed, authorization } };
}

function hmac(key: Buffer, text: string): Buffer {
  return createHmac("sha256", key).update(text).digest();
}
