/** Reads cluster secrets as users write them. No message contains a part of a secret. */

/** Every member's certificate has this name, because an address is not an identity. */
export const MEMBER_NAME = "member.holdfast.invalid";

/** Anyone who reaches a port can test guesses offline, so a secret must be long and random. */
const LENGTH_MIN = 32;
/** Each one adds a certificate to every handshake. */
const SECRETS_MAX = 4;
/** A path, or a variable or command that no shell has expanded. These can be long, but are public. */
const REFERENCE = /^((\.{0,2}|~)(\/[a-z0-9._-]+){2,}|\$\(.*\)|\$\{.*\})$/;
const GENERATE = "generate one with: holdfastutl secret generate";

/** Takes a list, or a text with commas or line breaks between the secrets. Returns a problem as a string. */
export function readSecrets(input: unknown): readonly string[] | string {
  // A list may hold variables that are set only during a rotation.
  const texts: unknown[] = [input].flat().filter((text) => text !== undefined);
  if (!texts.every((text) => typeof text === "string")) return "must be a string or a list of strings";
  // The env files of Docker keep their quotes.
  const parts = texts.flatMap((text) => text.split(/[,\r\n]/)).map((part) => part.trim().replace(/^["']|["']$/g, ""));
  const secrets = [...new Set(parts.filter((part) => part !== ""))];
  const short = secrets.find(({ length }) => length < LENGTH_MIN);
  if (secrets.length === 0) return `is empty; ${GENERATE}`;
  if (secrets.some((secret) => REFERENCE.test(secret))) return "looks like a path or an unexpanded variable; pass the secret itself";
  if (short !== undefined) return `is too short: it has ${short.length} characters and needs at least ${LENGTH_MIN}; ${GENERATE}`;
  if (secrets.some((secret) => /[\p{Cc}\uFFFD]/u.test(secret))) return `is not text; ${GENERATE}`;
  return secrets.length > SECRETS_MAX ? `has ${secrets.length} secrets, and the limit is ${SECRETS_MAX}` : secrets;
}

/** The same for the contents of a file, in which lines that start with `#` are comments. */
export function readSecretFile(read: () => Uint8Array): readonly string[] | string {
  let bytes: Uint8Array;
  try {
    bytes = read();
  } catch (error) {
    // The path is left out, because a common mistake is to pass the secret in its place.
    return `cannot be read from the path in --cluster-secret-file: ${(error as { code?: string }).code}`;
  }
  // Windows PowerShell redirects output as UTF-16.
  const text = new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? "utf-16le" : "utf-8").decode(bytes);
  return readSecrets(text.replace(/^\s*#.*$/gm, ""));
}
