/**
 * Node's compile cache for the server's own process. Node ties each entry to its version and to the
 * source. It writes the cache on exit, so a server that ends by a signal must flush it.
 *
 * The library does not use this file, because the cache is a setting of the whole process.
 */
import Module from "node:module";
import { isAbsolute, join } from "node:path";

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
  if (directory !== undefined) Module.enableCompileCache(directory);
}
