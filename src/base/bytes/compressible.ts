const SAMPLES = 256;
/** So many samples of random bytes have about 162 different values, and of text at most 100. */
const DIFFERENT_VALUES_MAX = 136;
/**
 * The sample is a few runs, because evenly spaced bytes could all fall on one field of a record.
 */
const RUN_BYTES = 32;

const seen = new Uint8Array(256);

/**
 * False for bytes that are already compressed or encrypted. It reads a fixed sample, so that such
 * data does not pay for an attempt to compress it. A wrong result only costs time or space.
 */
export function looksCompressible(bytes: Uint8Array): boolean {
  if (bytes.length < SAMPLES) return true;
  seen.fill(0);
  const step = Math.floor(bytes.length / (SAMPLES / RUN_BYTES));
  let different = 0;
  for (let i = 0; i < SAMPLES; i += 1) {
    const value = bytes[Math.floor(i / RUN_BYTES) * step + (i % RUN_BYTES)] as number;
    different += 1 - (seen[value] as number);
    seen[value] = 1;
  }
  return different <= DIFFERENT_VALUES_MAX;
}
