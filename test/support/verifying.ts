import { afterAll, beforeAll } from "vitest";
import { setVerify } from "../../src/base/assert.ts";

/**
 * The checks that are too costly for production run in the tests of this file, and not in those of
 * the next one in the same process.
 */
export function verifying(): void {
  beforeAll(() => setVerify(true));
  afterAll(() => setVerify(false));
}
