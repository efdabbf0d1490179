#!/usr/bin/env node
/**
 * The server's command: sets what must be set before anything else runs, and loads the rest. The
 * build makes one CommonJS file of it, because loading an ES module already uses libuv's pool of
 * threads, whose size is read when it is first used. The disk's calls (log, store) share that pool.
 */
import { createRequire, flushCompileCache } from "node:module";
import { exitOnOldNode } from "../base/system/node-version.ts";
import { enableCompileCache } from "./compile-cache.ts";
import { ignoreDebuggerSignal } from "./debugger-signal.ts";

exitOnOldNode();
ignoreDebuggerSignal();

process.env.UV_THREADPOOL_SIZE ??= "16";

enableCompileCache();

void loadServer().then(async ({ serving }) => {
  await serving;
  flushCompileCache();
});

/**
 * The CommonJS file starts faster, but it requires dependencies that are ES modules. That fails
 * under Yarn Plug'n'Play.
 */
async function loadServer(): Promise<typeof import("./etcd.ts")> {
  return process.versions.pnp === undefined ? createRequire(__filename)("./server.cjs") : import("./etcd.ts");
}
