/** Describes this process to the client of an embedded member: see `embedded-holder.ts`. */
import { hostname } from "node:os";
import type { LocalClientOptions } from "../client/index.ts";

/** @internal */
export function embeddingOf(memberId: () => string): LocalClientOptions["embedding"] {
  const host = encodeURIComponent(hostname());
  return {
    memberId,
    process: `${process.pid}@${host}`,
    mayBeAnotherLiveProcess(name) {
      const [pid, otherHost] = name.split("@");
      // A restarted container has the process ID of its previous run.
      return otherHost !== host || (Number(pid) !== process.pid && mayExist(Number(pid)));
    },
  };
}

function mayExist(pid: number): boolean {
  try {
    // Signal 0 is not delivered.
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}
