/**
 * The file in which the host of a data directory describes its member. The previous release uses it
 * too, so fields are only added. Reading it changes nothing and loads no server code.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { EtcdStatus, WorkerAccess } from "../handle/etcd-server.ts";
import type { MemberIdentity } from "../handle/member-transport.ts";
import type { HostOptions } from "./host-options.ts";

/** A member as the other processes see it. */
export interface MemberFacts extends MemberIdentity {
  readonly workerAccess: WorkerAccess;
  readonly leader: string | undefined;
  readonly status: EtcdStatus;
}

export interface HostFacts {
  /** Unique for each start of a member. */
  readonly instance: string;
  readonly hostname: string;
  readonly pid: number;
  /** The host's `address` option. */
  readonly address: string | undefined;
  readonly options: HostOptions;
  /** Always true. A process of 0.10.0 requests the member only from a host that has it. */
  readonly handsOver?: boolean | undefined;
  /** Undefined until the member is ready. */
  readonly member: MemberFacts | undefined;
  /** The worker port until then. Only for diagnosis, because the member may be replaying its log. */
  readonly startingAccess?: WorkerAccess | undefined;
  readonly waitingFor: string | undefined;
}

export function hostFileOf(dataDirectory: string): string {
  return join(dataDirectory, "host", "host.json");
}

export function readHostFile(dataDirectory: string): HostFacts | undefined {
  return readJsonFile(hostFileOf(dataDirectory));
}

/** Undefined if the file is missing or is being written. @throws the system's error */
export function readJsonFile<Contents>(path: string): Contents | undefined {
  try {
    return JSON.parse(readFileSync(path, "utf8")) as Contents;
  } catch (error) {
    if (error instanceof SyntaxError || (error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}
