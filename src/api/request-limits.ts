/** Two megabytes can hold a million fields, and reading so many takes long. */
const FIELDS_MAX = 50_000;
/** The approximate number of fields in one transaction operation. */
const FIELDS_PER_OP = 10;

/**
 * The limit on the fields or JSON values in a request, given `maxTxnOps`. The largest request under
 * the default settings has a tenth of that. Parsing the maximum blocks a member for about 10 ms.
 */
export function requestFieldsMax(maxTxnOps = 0): number {
  return Math.max(FIELDS_MAX, FIELDS_PER_OP * maxTxnOps);
}
