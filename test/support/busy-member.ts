/**
 * An embedded member that is written to all the time, and what became of it: everything that it
 * acknowledged must be there when it is opened again.
 */
import { spawn } from "node:child_process";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../src/index.ts";
import { programOf } from "./built.ts";
import { sleep } from "./waiting.ts";

/** Without sockets: nothing but the directories can stand in the way of a second one. */
export function quietConfig(dataDir: string, more: EtcdConfig = {}): EtcdConfig {
  return { name: "m", dataDir, listenClientUrls: [], listenPeerUrls: [], ...more };
}

export class BusyMember {
  readonly config: EtcdConfig;
  readonly server: EtcdServer;
  /** Keys that were acknowledged, each with its own number as value. */
  acknowledged = 0;
  #stopping = false;
  readonly #writing: Promise<void>;

  private constructor(config: EtcdConfig, server: EtcdServer) {
    this.config = config;
    this.server = server;
    this.#writing = this.#write();
  }

  static async start(config: EtcdConfig): Promise<BusyMember> {
    const server = await startEtcd(config);
    await server.ready;
    const member = new BusyMember(config, server);
    await member.goesOn();
    return member;
  }

  async #write(): Promise<void> {
    try {
      for (let next = 0; !this.#stopping; next += 1) {
        await this.server.client.put(`k${next}`, String(next));
        this.acknowledged = next + 1;
        // Others on the machine want to get on, too.
        await sleep(1);
      }
    } catch {
      // It has ended: what counts is what it had acknowledged.
    }
  }

  /** Resolves when it has acknowledged some more; rejects when it has ended by itself. */
  async goesOn(): Promise<void> {
    const until = this.acknowledged + 20;
    const failed = this.server.failed.then((error) => {
      throw error;
    });
    while (this.acknowledged < until) await Promise.race([failed, sleep(2)]);
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#writing;
    await this.server.close();
  }

  /**
   * Stops it, opens its directories again and returns which of the acknowledged keys are missing.
   */
  async missing(config: EtcdConfig = this.config): Promise<string[]> {
    await this.stop();
    const server = await startEtcd(config);
    try {
      await server.ready;
      const { kvs } = await server.client.range("k", { prefix: true });
      const there = new Map(kvs.map(({ key, value }) => [key, value]));
      return Array.from({ length: this.acknowledged }, (_, key) => `k${key}`).filter((key) => there.get(key) !== key.slice(1));
    } finally {
      await server.close();
    }
  }
}

export interface Opener {
  /** `serves`, or the reason why not. */
  readonly outcome: Promise<string>;
  /** Has it stop, if it runs, and waits for its end. */
  end(): Promise<void>;
}

/** Starts a member with this configuration in a process of its own. */
export async function openElsewhere(config: EtcdConfig): Promise<Opener> {
  const program = await programOf("test/support/opener-child.ts");
  const child = spawn(process.execPath, [program.path, JSON.stringify(config)], { stdio: ["pipe", "pipe", "inherit"] });
  const ended = new Promise<void>((resolve) => child.on("exit", () => resolve()));
  const outcome = new Promise<string>((resolve) => {
    let text = "";
    child.stdout.setEncoding("utf8").on("data", (part: string) => {
      text += part;
      if (text.includes("\n")) resolve(text.slice(0, text.indexOf("\n")));
    });
    void ended.then(() => resolve(text === "" ? "ended without a word" : text));
  });
  return {
    outcome,
    end: async () => {
      child.stdin.end();
      await ended;
    },
  };
}
