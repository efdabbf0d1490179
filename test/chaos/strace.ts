/** Observes and delays the system calls of a member's process. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Member } from "../support/process-cluster.ts";
import { ScenarioSkipped } from "./scenario.ts";

/** Attaches strace to all threads. Disposing of the result also ends a pending delay. */
export async function trace(member: Member, options: readonly string[]): Promise<AsyncDisposable> {
  const strace = spawn("strace", ["-f", "-p", String(member.process?.pid), ...options]);
  const said = await once(strace, "spawn").then(async () => String(await once(strace.stderr, "data")), String);
  if (!said.includes("attached")) throw new ScenarioSkipped(`strace cannot attach to a member: ${said.trim()}`);
  strace.stderr.resume();
  return {
    async [Symbol.asyncDispose]() {
      if (strace.kill("SIGKILL")) await once(strace, "exit");
    },
  };
}
