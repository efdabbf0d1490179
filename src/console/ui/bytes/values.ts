/**
 * Detects and formats the type of a value. Formatting never alters the stored bytes, and numbers
 * keep all their digits.
 */
import { type ByteText, toText } from "./byte-text.ts";

export type Form = "text" | "json" | "yaml" | "msgpack" | "hex";

export interface Recognised {
  readonly form: Form;
  readonly name: string;
  /** Why the value cannot be edited in the console, if it cannot. */
  readonly readOnlyReason?: string;
  /** Another program owns the key, so the console neither deletes it nor writes an old version. */
  readonly isManaged?: boolean;
}

/** The magic prefix of objects stored by Kubernetes. */
export const KUBERNETES = "k8s\0";

export function recognise(bytes: ByteText): Recognised {
  if (bytes.startsWith(KUBERNETES)) {
    return {
      form: "yaml",
      name: "Kubernetes object",
      isManaged: true,
      readOnlyReason: "Kubernetes stores this object in its own binary format. Edit it with kubectl.",
    };
  }
  if (bytes.startsWith("k8s:enc:")) {
    return {
      form: "hex",
      name: "Encrypted by Kubernetes",
      isManaged: true,
      readOnlyReason: "Only the Kubernetes API server can decrypt this value.",
    };
  }
  const text = toText(bytes);
  if (text === undefined || /[^\P{Cc}\s]/u.test(text))
    return { form: "hex", name: "Binary value", readOnlyReason: "The editor handles only text. Change it with a client." };
  return /^\s*[[{]/.test(text) && isJson(text) ? { form: "json", name: "JSON" } : { form: "text", name: "text" };
}

function isJson(text: string): boolean {
  return jsonProblem(text) === undefined;
}

/** Returns the JSON parse error, or undefined if `text` is valid JSON. */
export function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

export interface Token {
  readonly text: string;
  readonly kind: "name" | "string" | "number" | "word" | "mark";
}

/** Without a limit, the output of deeply nested JSON would grow quadratically. */
const INDENT_MAX = 40;
const TOKENS = /"(?:[^"\\]|\\.)*"(\s*:)?|-?\d[\d.eE+-]*|[a-z]+|[[\]{},]/g;

/**
 * Indents JSON token by token. It does not parse, so large numbers and duplicate names are
 * preserved.
 */
export function prettyJson(text: string): Token[] {
  const tokens: Token[] = [];
  let depth = 0;
  let open = false;
  const line = (): void => void tokens.push({ text: `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`, kind: "mark" });
  for (const [piece, colon] of text.matchAll(TOKENS)) {
    if (piece === "}" || piece === "]") {
      depth -= 1;
      if (!open) line();
      open = false;
      tokens.push({ text: piece, kind: "mark" });
      continue;
    }
    if (open) line();
    open = piece === "{" || piece === "[";
    if (open) depth += 1;
    if (colon !== undefined) tokens.push({ text: piece.slice(0, -colon.length), kind: "name" }, { text: ": ", kind: "mark" });
    else tokens.push({ text: piece, kind: kindOf(piece) });
    if (piece === ",") line();
  }
  return tokens;
}

function kindOf(piece: string): Token["kind"] {
  if (piece.startsWith('"')) return "string";
  if (/^[-\d]/.test(piece)) return "number";
  return /^[a-z]/.test(piece) ? "word" : "mark";
}

/** A hex dump with 16 bytes per line: offset, hexadecimal bytes and printable characters. */
export function hexLines(bytes: ByteText, offset = 0): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const part = bytes.slice(at, at + 16);
    const codes = [...part].map((character) => character.charCodeAt(0).toString(16).padStart(2, "0"));
    const halves = `${codes.slice(0, 8).join(" ").padEnd(23)}  ${codes.slice(8).join(" ").padEnd(23)}`;
    lines.push(`${(offset + at).toString(16).padStart(8, "0")}  ${halves}  ${part.replace(/[^ -~]/g, "·")}`);
  }
  return lines.join("\n");
}

/** Whether to hide the key's value until the user reveals it, in case the screen is shared. */
export function isSecret(key: ByteText): boolean {
  return /passw|secret|token|credential|private.?key|api.?key/i.test(key);
}
