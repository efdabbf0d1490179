/** The server under measurement, and what /proc reports about it. */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { residentBytes, type ServerKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { Connection } from "../grpc-client.ts";
import { Target } from "../run/targets.ts";
import { range } from "./requests.ts";

/** The only setting that is not a default, apart from the log level. Both servers get it. */
const FLAGS = ["--quota-backend-bytes", String(256 * 2 ** 30)];
const WRITTEN_SECTORS_FIELD = 6;
const SECTOR_BYTES = 512;
const IDLE_WINDOW_MS = 500;
const IDLE_CPU_MS = 20;
const IDLE_DEADLINE_MS = 30_000;
const MEMORY_SAMPLE_MS = 200;
export const START_DEADLINE_MS = 900_000;

export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1000;
}

/** In bytes. Resident memory includes the pages of mapped files. */
export interface PeakMemory {
  readonly anonymous: number;
  readonly resident: number;
}

/** The methods measure the first member. */
export class Server extends Target {
  #connection: Connection | undefined;
  #peak: PeakMemory = { anonymous: 0, resident: 0 };
  readonly #sampler = setInterval(() => this.#sampleMemory(), MEMORY_SAMPLE_MS);

  constructor(kind: ServerKind, size: number, portBase: number, secure = false) {
    super(kind, size, portBase, FLAGS, secure);
  }

  get url(): string {
    return this.first.spec.clientUrl;
  }

  get connection(): Connection {
    this.#connection ??= new Connection(this.url);
    return this.#connection;
  }

  get #pid(): number {
    return this.first.process?.pid ?? 0;
  }

  #sampleMemory(): void {
    this.#peak = {
      anonymous: Math.max(this.#peak.anonymous, residentBytes(this.#pid, "RssAnon")),
      resident: Math.max(this.#peak.resident, residentBytes(this.#pid)),
    };
  }

  /** The highest samples since the previous call. */
  takePeakMemory(): PeakMemory {
    this.#sampleMemory();
    const peak = this.#peak;
    this.#peak = { anonymous: 0, resident: 0 };
    return peak;
  }

  /**
   * Bytes written to the block device of the data directory, by any process. NaN if there is no
   * such device. `/proc/PID/io` can overcount several times, because it counts whole folios.
   */
  writtenBytes(): number {
    const { dataDir } = this.first.spec;
    execFileSync("sync", ["--file-system", dataDir]);
    const { dev } = statSync(dataDir);
    const path = `/sys/dev/block/${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}/stat`;
    if (!existsSync(path)) return Number.NaN;
    return Number(readFileSync(path, "latin1").trim().split(/\s+/)[WRITTEN_SECTORS_FIELD]) * SECTOR_BYTES;
  }

  /** The allocated size of the data directory. */
  diskBytes({ withWal } = { withWal: true }): number {
    // du fails if the server removes a file meanwhile, but still prints the total.
    const command = `du -sB1 ${withWal ? "" : "--exclude=wal"} "$0" 2>/dev/null; true`;
    return Number.parseInt(execFileSync("sh", ["-c", command, this.first.spec.dataDir], { encoding: "utf8" }), 10);
  }

  /** Streams a backup to a client that discards it. */
  async backupSeconds(bytesMin: number): Promise<number> {
    let received = 0;
    const seconds = await secondsOf(() =>
      this.connection.call("Maintenance/Snapshot", new Uint8Array(), (message) => {
        received += message.length;
      }),
    );
    if (received < bytesMin) throw new Error(`the snapshot has ${received} bytes, but the values have ${bytesMin}`);
    return seconds;
  }

  async hashCpuSeconds(): Promise<number> {
    const before = this.processorMs();
    await this.connection.call("Maintenance/HashKV", new Uint8Array(), () => undefined);
    return (this.processorMs() - before) / 1000;
  }

  /** Waits until background work has ended, so that deferred work is charged to its cause. */
  async idle(): Promise<void> {
    for (let waitedMs = 0; waitedMs < IDLE_DEADLINE_MS; waitedMs += IDLE_WINDOW_MS) {
      const before = this.processorMs();
      await sleep(IDLE_WINDOW_MS);
      if (this.processorMs() - before <= IDLE_CPU_MS) return;
    }
    console.log(`  ${this.kind.name}: still busy after ${IDLE_DEADLINE_MS / 1000} s without requests; continuing`);
  }

  /** Seconds from the start after `kill -9` to a linearizable read, with a warm page cache. */
  async crashAndRestart(key: Buffer): Promise<number> {
    await this.kill(this.first);
    this.#connection = undefined;
    return secondsOf(async () => {
      await this.start(this.first, START_DEADLINE_MS);
      if ((await range(this.connection, { key })).length !== 1) throw new Error(`${key} is missing after the restart`);
    });
  }

  override close(): Promise<void> {
    clearInterval(this.#sampler);
    return super.close();
  }
}
