/**
 * Replaces the name `Error` inside the CommonJS build. Jest runs that build in a `node:vm` context,
 * where the errors of Node's own modules fail `instanceof Error`. A member would then not recognize
 * ENOSPC or ECONNREFUSED. Subclasses and the global are not affected.
 */
import { types } from "node:util";

const isError = (value) => value instanceof globalThis.Error || types.isNativeError(value) || value instanceof DOMException;

const AnyRealmError = new Proxy(globalThis.Error, {
  get: (target, key, receiver) => (key === Symbol.hasInstance && receiver === AnyRealmError ? isError : target[key]),
});

export { AnyRealmError as Error };
