/** Parses sizes as people type them. */

const UNITS = "kmgt";

/** "500", "10MB", "1.5 GiB" or "64Mi". Without the "i", units are powers of 1000. */
export function parseSize(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?$/i.exec(text);
  if (match === null) return undefined;
  const [, amount, unit, binary] = match;
  const power = unit === undefined ? 0 : 1 + UNITS.indexOf(unit.toLowerCase());
  if (power === 0 && !Number.isInteger(Number(amount))) return undefined;
  const bytes = Math.round(Number(amount) * (binary === undefined ? 1000 : 1024) ** power);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}
