/** Clients for in-process members. */

import type { Clock } from "../base/clock.ts";
import { clientOver, type EtcdClient } from "./client.ts";
import { OptionNames } from "./option-names.ts";
import { inProcess, type LocalMember } from "./transports/in-process.ts";
import type { Credentials } from "./transports/tokens.ts";

export interface LocalClientOptions {
  /** For a started member, pass `{ name, services: () => server.services }`. */
  readonly members: readonly LocalMember[];
  /** Default: the system clock. */
  readonly clock?: Clock | undefined;
  /** Username and password, if authentication is enabled. */
  readonly credentials?: Credentials | undefined;
  /**
   * How long a watch stream may be unresponsive before it fails over to another member. Default
   * 5000.
   */
  readonly watchSilenceMs?: number | undefined;
}

const OPTIONS = new OptionNames<LocalClientOptions>({
  members: true,
  clock: true,
  credentials: true,
  watchSilenceMs: true,
});

/** Creates a client that uses no sockets. With several members, it fails over between them. */
export function localClient(options: LocalClientOptions): EtcdClient {
  OPTIONS.check("localClient", options);
  const { members, ...rest } = options;
  return clientOver({ ...rest, endpoints: members.map(({ name }) => name), transport: inProcess(members) });
}
