/**
 * Identifies this process to an embedded client, so that a lock can name its holder. See
 * `embedded-holder.ts`.
 */
import { randomUUID } from "node:crypto";
import { readlinkSync } from "node:fs";
import { hostname } from "node:os";
import type { Transport } from "../../client/index.ts";
import type { EtcdServer } from "./etcd-server.ts";

/** @internal */
type Embedding = NonNullable<Transport["embedding"]>;
type Member = Pick<EtcdServer, "id" | "failed">;

/** Identifies this global object, which has the list of open clients. Each thread has its own. */
const SCOPE = Symbol.for("holdfast.embeddingScope");

/**
 * For a member that only this process calls.
 * @internal
 */
export function embeddingOf(member: Member): Embedding {
  const host = encodeURIComponent(hostname());
  return {
    memberId: () => member.id,
    failed: member.failed,
    store: member,
    process: `${process.pid}@${host}`,
    mayBeAnotherLiveProcess(name) {
      const [pid, otherHost] = name.split("@");
      // A restarted container has the process ID of its previous run.
      return otherHost !== host || (Number(pid) !== process.pid && mayExist(Number(pid)));
    },
  };
}

/**
 * For a member that several processes share. Another thread, or another container with this host
 * name, may hold a lock while it has this process ID or one that does not exist here. A process ID
 * therefore counts only within its PID namespace, and this process's ID only within this thread.
 * @internal
 */
export function sharedEmbeddingOf(member: Member, dataDirectory?: string): Embedding {
  const globals = globalThis as { [SCOPE]?: string };
  globals[SCOPE] ??= randomUUID().slice(0, 8);
  const scope = globals[SCOPE];
  const place = `${encodeURIComponent(hostname())}+${pidNamespace() ?? scope}`;
  return {
    memberId: () => member.id,
    failed: member.failed,
    store: dataDirectory,
    process: `${process.pid}@${place}@${scope}`,
    mayBeAnotherLiveProcess(name) {
      const [pid, otherPlace, otherScope] = name.split("@");
      if (otherPlace !== place) return true;
      return Number(pid) === process.pid ? otherScope !== scope : mayExist(Number(pid));
    },
  };
}

/** Undefined if it is unknown. Linux reuses the number only after all its processes have exited. */
function pidNamespace(): string | undefined {
  if (process.platform !== "linux") return "";
  try {
    return readlinkSync("/proc/self/ns/pid").replace(/\D/g, "");
  } catch {
    return undefined;
  }
}

export function mayExist(pid: number): boolean {
  try {
    // Signal 0 is not delivered.
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}
