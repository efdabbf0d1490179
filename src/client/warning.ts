/** Emits a warning to the application: a process warning on Node, and `console.warn` elsewhere. */

type EmitWarning = (text: string, options: { type: string; code: string }) => void;

declare const console: { warn(text: string): void };
declare const process: { readonly emitWarning?: EmitWarning } | undefined;

export function warn(code: string, text: string): void {
  const { emitWarning } = typeof process === "object" ? process : {};
  if (typeof emitWarning === "function") emitWarning(text, { type: "HoldfastWarning", code });
  else console.warn(`HoldfastWarning: ${text}`);
}

const WARNED_MAX = 1000;
const warned = new Set<string>();

/** Like {@link warn}, but emits each text only once per process. */
export function warnOnce(code: string, text: string): void {
  if (warned.has(text) || warned.size >= WARNED_MAX) return;
  warned.add(text);
  warn(code, text);
}
