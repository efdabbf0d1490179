/** Randomness for IDs. Programs and their tests often seed or stub `Math.random`. */
declare const crypto: { getRandomValues(array: Uint32Array): Uint32Array };

export function randomUint32(): number {
  return crypto.getRandomValues(new Uint32Array(1))[0] as number;
}

/** 18 letters and digits, with about 93 random bits. */
export function randomName(): string {
  return Array.from({ length: 3 }, () => randomUint32().toString(36).padStart(6, "0").slice(-6)).join("");
}
