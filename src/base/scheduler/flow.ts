/** The recent use of the event loop, in ms. `UsageLedger` keeps it. */
export interface Usage {
  usedMs: number;
}

/** One connection of a client. Time and memory are shared between clients, then between flows. */
export class Flow implements Usage {
  usedMs = 0;
  /** The address, and the user or the certificate's CN. Flows with one name are one client. */
  client: string;
  readonly address: string;
  #user: string | undefined;

  constructor(address: string, user?: string) {
    this.address = address;
    this.client = address;
    this.setUser(user);
  }

  get user(): string | undefined {
    return this.#user;
  }

  /** A proxy's connection serves many users, so call this immediately before work is queued. */
  setUser(user: string | undefined): void {
    if (user === undefined || user === "" || user === this.#user) return;
    this.#user = user;
    this.client = `${this.address} (${user})`;
  }
}

/** `remote` is `address:port`, or empty for a Unix socket. */
export function flowFrom(remote: string | undefined, commonName?: string): Flow {
  return new Flow(remote?.replace(/:\d+$/, "") || "Unix socket", commonName);
}
