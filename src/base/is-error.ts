/**
 * `Error.isError` for the client, whose browsers may lack it. Jest runs the package in a `node:vm`
 * context, where the errors of Node's own modules are not instances of that context's `Error`.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || (Error as { isError?(value: unknown): boolean }).isError?.(value) === true;
}
