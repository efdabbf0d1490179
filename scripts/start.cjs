/**
 * `npm start [-- flags]` installs and builds if necessary, and then runs one member with etcd's
 * flags. The member runs in this process, because spawning another would double the startup time.
 *
 * This file is CommonJS because loading an ES module starts libuv's thread pool, whose size must be
 * set first.
 */
process.env.UV_THREADPOOL_SIZE ??= "16";

import("./lib/setup.mjs").then(({ prepare, ROOT, SERVER }) => {
  prepare();
  process.chdir(ROOT);
  process.env.HOLDFAST_GREETING = "1";
  process.argv[1] = SERVER;
  require(SERVER);
});
