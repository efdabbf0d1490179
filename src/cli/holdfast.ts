#!/usr/bin/env node
/**
 * The server's command: sets what must be set before anything else runs, and loads the rest. The
 * build makes one CommonJS file of it, because loading an ES module already uses libuv's pool of
 * threads, whose size is read when it is first used. The disk's calls (log, store) share that pool.
 */
import { createRequire } from "node:module";
import { exitOnOldNode } from "../base/system/node-version.ts";
import { enableCompileCache, flushCompileCache } from "./compile-cache.ts";

exitOnOldNode();

process.env.UV_THREADPOOL_SIZE ??= "16";

enableCompileCache();

void loadServer().then(async ({ serving }) => {
  await serving;
  flushCompileCache();
});

/**
 * The CommonJS file starts faster, but it requires dependencies that are ES modules. That fails
 * under Yarn Plug'n'Play, and on Node 22 before 22.12.
 */
async function loadServer(): Promise<typeof import("./etcd.ts")> {
  const canRequireModules = Reflect.get(process.features, "require_module") === true && process.versions.pnp === undefined;
  return canRequireModules ? createRequire(__filename)("./server.cjs") : import("./etcd.ts");
}
