/** Runs a child process on behalf of an npm script. */
import { spawn } from "node:child_process";
import { ROOT } from "./setup.mjs";

/**
 * Runs Node with `args` in the repository's root, and forwards signals to it. Resolves to `{ code,
 * signal }` when it exits.
 */
export function runNode(args, { env = process.env, cwd = ROOT, execPath = process.execPath } = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(execPath, args, { cwd, env, stdio: "inherit" });
    const forward = (signal) => void child.kill(signal);
    const signals = ["SIGINT", "SIGTERM", "SIGHUP"];
    for (const signal of signals) process.on(signal, forward);
    child.on("error", reject);
    child.on("exit", (code, signal) => {
      for (const name of signals) process.removeListener(name, forward);
      resolve({ code, signal });
    });
  });
}

/** Exits with the child's status or signal. */
export function endLike({ code, signal }) {
  if (signal !== null) process.kill(process.pid, signal);
  else process.exit(code);
}
