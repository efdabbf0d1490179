/** The elliptic curves that certificates may use: y² = x³ - 3x + b modulo p (SEC 2). */
import { hexText } from "../../../base/bytes/bytes.ts";

export interface Curve {
  readonly coordinateBytes: number;
  readonly p: bigint;
  readonly b: bigint;
}

/** P-224, P-256, P-384 and P-521, by their object identifiers. */
export const CURVES: Readonly<Record<string, Curve>> = {
  "1.3.132.0.33": {
    coordinateBytes: 28,
    p: 2n ** 224n - 2n ** 96n + 1n,
    b: 0xb4050a850c04b3abf54132565044b0b7d7bfd8ba270b39432355ffb4n,
  },
  "1.2.840.10045.3.1.7": {
    coordinateBytes: 32,
    p: 2n ** 256n - 2n ** 224n + 2n ** 192n + 2n ** 96n - 1n,
    b: 0x5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604bn,
  },
  "1.3.132.0.34": {
    coordinateBytes: 48,
    p: 2n ** 384n - 2n ** 128n - 2n ** 96n + 2n ** 32n - 1n,
    b: 0xb3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d8a2ed19d2a85c8edd3ec2aefn,
  },
  "1.3.132.0.35": {
    coordinateBytes: 66,
    p: 2n ** 521n - 1n,
    b: 0x51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e156193951ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00n,
  },
};

/** Whether `point` is an uncompressed point on the curve. */
export function isOnCurve(point: Uint8Array, { coordinateBytes, p, b }: Curve): boolean {
  if (point[0] !== 4 || point.length !== 1 + 2 * coordinateBytes) return false;
  const x = BigInt(`0x${hexText(point.subarray(1, 1 + coordinateBytes))}`);
  const y = BigInt(`0x${hexText(point.subarray(1 + coordinateBytes))}`);
  return x < p && y < p && (x ** 3n - 3n * x + b - y ** 2n) % p === 0n;
}
