/** Values like those of Kubernetes: objects of one kind share most of their bytes, and kinds few. */
import type { Random } from "../../src/base/random.ts";

export function randomHex(random: Random, length: number): string {
  return Array.from({ length }, () => random.below(16).toString(16)).join("");
}

/** Objects of about 1.3 KB, kind after kind. */
export function objectBursts(random: Random, kinds: number, each: number): Uint8Array[] {
  return Array.from({ length: kinds }, () => {
    const fields = Array.from({ length: 24 }, () => [randomHex(random, 12), randomHex(random, 12)] as const);
    const shared = { spec: Object.fromEntries(fields), managedFields: Object.fromEntries(fields.map(([name]) => [`f:${name}`, {}])) };
    return Array.from({ length: each }, (_, i) =>
      Buffer.from(JSON.stringify({ name: `item-${i}`, uid: randomHex(random, 32), ...shared })),
    );
  }).flat();
}
