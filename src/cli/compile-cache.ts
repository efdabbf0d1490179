/**
 * Node's compile cache (Node 22.8 and later) for the server's own process. Node ties each entry to
 * its version and to the source. We never pass cached code to V8 ourselves: V8 in Node 20 accepts
 * the code of another patch release and then crashes.
 *
 * The library does not use this file, because the cache is a setting of the whole process.
 */
import Module from "node:module";
import { isAbsolute, join } from "node:path";

interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

const node = Module as CompileCache;

/**
 * A directory of the user or service; undefined if there is none. Node's default is below the
 * shared temporary directory, where another user could plant code for the server to run.
 */
export function cacheDirectory(environment: NodeJS.ProcessEnv): string | undefined {
  const { CACHE_DIRECTORY = "", XDG_CACHE_HOME = "", HOME = "" } = environment;
  // systemd lists the directories of `CacheDirectory=` with colons.
  const [service = ""] = CACHE_DIRECTORY.split(":");
  if (isAbsolute(service)) return join(service, "compile-cache");
  if (isAbsolute(XDG_CACHE_HOME)) return join(XDG_CACHE_HOME, "holdfast/compile-cache");
  return isAbsolute(HOME) ? join(HOME, ".cache/holdfast/compile-cache") : undefined;
}

/**
 * Node ignores this if NODE_COMPILE_CACHE or NODE_DISABLE_COMPILE_CACHE is set, or if it cannot
 * create the directory.
 */
export function enableCompileCache(): void {
  const directory = cacheDirectory(process.env);
  if (directory !== undefined) node.enableCompileCache?.(directory);
}

/** Node writes the cache when the process exits, but the server ends by a signal. */
export function flushCompileCache(): void {
  node.flushCompileCache?.();
}
