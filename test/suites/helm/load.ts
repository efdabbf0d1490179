/** An application without certificates: it logs in as root, and writes through the JSON gateway. */
import assert from "node:assert/strict";
import { postJson } from "../../support/server-process.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const WRITERS = 4;
const PAUSE_MS = 40;
const TIMEOUT_MS = 3000;

export class Load {
  /** When each key was acknowledged. */
  readonly acknowledged = new Map<string, number>();
  /** The reason of each failed request. The load does not retry. */
  readonly failures: string[] = [];
  readonly #addresses: () => readonly string[];
  readonly #password: string;
  readonly #writers: Promise<void>[];
  #token = "";
  #requests = 0;
  #isStopped = false;

  constructor(addresses: () => readonly string[], password: string) {
    this.#addresses = addresses;
    this.#password = password;
    this.#writers = Array.from({ length: WRITERS }, (_, writer) => this.#write(writer));
  }

  /** Waits for further writes, then returns the times of acknowledged keys that a member lacks. */
  async lost(): Promise<number[]> {
    const { size } = this.acknowledged;
    await eventually("writes succeed", () => this.acknowledged.size > size + 50);
    const expected = [...this.acknowledged];
    const stored: Set<string>[] = [];
    const range = { key: btoa("load/"), range_end: btoa("load0"), keys_only: true };
    for (const address of this.#addresses()) {
      const { kvs } = await eventually(`${address} serves a read`, () =>
        this.#call<{ kvs: { key: string }[] }>(address, "kv/range", range),
      );
      stored.push(new Set(kvs.map(({ key }) => atob(key))));
      assert.match((await postJson(`http://${address}:2379`, "/v3/kv/range", range)).text, /user name is empty/);
    }
    assert(stored.length > 0, "no pod is ready");
    return expected.flatMap(([key, atMs]) => (stored.every((keys) => keys.has(key)) ? [] : atMs));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writers);
  }

  async #write(writer: number): Promise<void> {
    for (let count = 0; !this.#isStopped; await sleep(PAUSE_MS)) {
      const addresses = this.#addresses();
      const address = addresses[this.#requests++ % addresses.length];
      if (address === undefined) continue;
      const key = `load/${writer}/${count++}`;
      await this.#call(address, "kv/put", { key: btoa(key), value: btoa(key.repeat(20)) }).then(
        () => this.acknowledged.set(key, performance.now()),
        (error: Error) => this.failures.push(String(error.cause ?? error)),
      );
    }
  }

  async #call<T>(address: string, path: string, body: object): Promise<T> {
    const post = (to: string, json: object): Promise<Response> =>
      fetch(`http://${address}:2379/v3/${to}`, {
        method: "POST",
        body: JSON.stringify(json),
        headers: { authorization: this.#token },
        signal: AbortSignal.timeout(TIMEOUT_MS),
      });
    let response = this.#token === "" ? undefined : await post(path, body);
    if (response === undefined || response.status === 401) {
      const login = await post("auth/authenticate", { name: "root", password: this.#password });
      if (!login.ok) throw new Error(await login.text());
      this.#token = ((await login.json()) as { token: string }).token;
      response = await post(path, body);
    }
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as T;
  }
}
