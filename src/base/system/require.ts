/**
 * Loads rarely needed packages on demand, to keep startup fast. Pass names as string literals:
 * `scripts/lib/tracing-hints.mjs` collects them.
 */
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { EtcdError, GrpcCode } from "../errors.ts";

/**
 * The file that this code is in, as a URL. A bundler that makes CommonJS of it leaves no
 * `import.meta.url`.
 */
export const HERE: string = import.meta.url ?? pathToFileURL(__filename).href;

const require = createRequire(HERE);

/**
 * Requires a package relative to this installation: `requirePackage("yaml") as typeof
 * import("yaml")`.
 */
export const requirePackage = (name: string): unknown => require(resolvePackage(name));

/**
 * The package's entry file. @throws `package-not-found` if this code was bundled and the package is
 * not installed beside it
 */
export function resolvePackage(name: string): string {
  try {
    return require.resolve(name);
  } catch (cause) {
    const message = `this needs the package ${name}, which cannot be bundled: install it beside the program`;
    const { code } = cause as NodeJS.ErrnoException;
    throw Object.assign(new EtcdError("package-not-found", GrpcCode.FailedPrecondition, message, { cause }), { code });
  }
}

/** An expression that requires the package, for the inline code of a worker thread. */
export const requireText = (name: string): string => `require(${JSON.stringify(resolvePackage(name))})`;

/**
 * Loads a package's prebuilt native addon. It bypasses the package's own loader, which is fifty
 * times slower and looks for a different binary on Alpine, although this one works there.
 */
export function requireAddon(name: string): unknown {
  return require(join(dirname(require.resolve(name)), "prebuilds", `${process.platform}-${process.arch}`, `${name}.node`));
}
