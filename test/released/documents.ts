/** The values of the samples `format-2` and `format-3`. They shrink only because they are alike. */
import { createHash } from "node:crypto";

const COMMON = createHash("shake256", { outputLength: 6000 }).update("document").digest("base64");

export const DOCUMENTS: readonly (readonly [key: string, value: string])[] = Array.from({ length: 200 }, (_, n) => [
  `document/${1000 + n}`,
  `${n} ${COMMON}`,
]);
