/** Counts what each client costs. These are not Prometheus series, whose labels must be bounded. */

/** Above this many clients, the cheaper half is dropped. */
const CLIENTS_MAX = 512;

export interface ClientLoad {
  requests: number;
  /** Time on the member's event loops. */
  ms: number;
  /** Received and sent. */
  bytes: number;
}

export type Loads = ReadonlyMap<string, Readonly<ClientLoad>>;

export class ClientLoads {
  #loads = new Map<string, ClientLoad>();

  get loads(): Loads {
    return this.#loads;
  }

  /** Add to it immediately, because a later call may drop it. */
  of(client: string): ClientLoad {
    return this.#loads.get(client) ?? this.#open(client);
  }

  add(loads: Loads): void {
    for (const [client, { requests, ms, bytes }] of loads) {
      const load = this.of(client);
      load.requests += requests;
      load.ms += ms;
      load.bytes += bytes;
    }
  }

  /** Returns the loads and begins a new period. */
  take(): Loads {
    const loads = this.#loads;
    this.#loads = new Map();
    return loads;
  }

  #open(client: string): ClientLoad {
    if (this.#loads.size >= CLIENTS_MAX)
      this.#loads = new Map([...this.#loads].sort((a, b) => b[1].ms - a[1].ms).slice(0, CLIENTS_MAX / 2));
    const load = { requests: 0, ms: 0, bytes: 0 };
    this.#loads.set(client, load);
    return load;
  }
}
