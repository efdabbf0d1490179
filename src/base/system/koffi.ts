/** Calls into the C library, for the few functions that Node lacks. */
import { requirePackage } from "./require.ts";

/** What is used of koffi. It is an optional package, so its types may be missing, too. */
export interface Koffi {
  load(library: null): { func(prototype: string): (...args: unknown[]) => number };
  errno(): number;
  address(bytes: Uint8Array): bigint;
  readonly os: { readonly errno: Readonly<Record<string, number>> };
}

/** Prefers koffi's binary package, which holdfast depends on because it has no install script. */
export function loadKoffi(): Koffi {
  let cause: unknown;
  for (const name of [`@koromix/koffi-linux-${process.arch}`, "koffi"]) {
    try {
      return requirePackage(name) as Koffi;
    } catch (error) {
      cause = error;
    }
  }
  const { code } = cause as NodeJS.ErrnoException;
  throw Object.assign(new Error("the optional package koffi is not installed", { cause }), { code });
}
