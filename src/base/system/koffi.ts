/** Calls into the C library, for the few functions that Node lacks. */
import { requirePackage } from "./require.ts";

/** `async` runs it in the thread pool, and takes a callback after the arguments. */
export type NativeFunction = ((...args: unknown[]) => number) & { readonly async: (...args: unknown[]) => void };

/** What is used of koffi. It is an optional package, so its types may be missing, too. */
export interface Koffi {
  load(library: null): { func(prototype: string): NativeFunction };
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

let onLinux: { readonly koffi: Koffi | undefined } | undefined;

/** For calls that have a fallback. Undefined without koffi, and except in Node on 64-bit Linux. */
export function linuxKoffi(): Koffi | undefined {
  const isNode = process.versions.bun === undefined && process.versions.deno === undefined;
  try {
    onLinux ??= { koffi: isNode && process.platform === "linux" && ["x64", "arm64"].includes(process.arch) ? loadKoffi() : undefined };
  } catch {
    onLinux = { koffi: undefined };
  }
  return onLinux.koffi;
}
