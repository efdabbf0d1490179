/** A client of kube-apiserver that creates ConfigMaps, and one watch that must see them all. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { parse } from "yaml";
import { sleep } from "../../support/waiting.ts";
import type { Host } from "./host.ts";

const CONFIG_MAPS = "/api/v1/namespaces/default/configmaps";
const PAUSE_MS = 50;

export class ApiLoad {
  readonly acknowledged: string[] = [];
  readonly watched: string[] = [];
  /** Writes that returned an error. They may or may not have been applied. */
  readonly failures: string[] = [];
  slowestMs = 0;
  /** Why the watch ended. An informer would have to watch again, or relist. */
  watchEnded: string | undefined;
  readonly #url: string;
  readonly #agent: Agent;
  #writing: Promise<void> | undefined;
  #stopping = false;

  constructor(host: Host) {
    const { clusters, users } = parse(host.read("/etc/kubernetes/super-admin.conf"));
    const { cluster } = clusters[0];
    const { user } = users[0];
    const encoded: string[] = [cluster["certificate-authority-data"], user["client-certificate-data"], user["client-key-data"]];
    const [ca, cert, key] = encoded.map((one) => Buffer.from(one, "base64"));
    this.#url = cluster.server;
    this.#agent = new Agent({ ca, cert, key, keepAlive: true });
  }

  async get(path: string): Promise<string> {
    return text(await this.#send(path));
  }

  async start(): Promise<void> {
    const events = createInterface({ input: await this.#send(`${CONFIG_MAPS}?watch=true&timeoutSeconds=86400`) });
    events.on("line", (line) => {
      const { type, object } = JSON.parse(line);
      if (type === "ADDED") this.watched.push(object.metadata.name);
      else this.watchEnded ??= line;
    });
    events.on("close", () => {
      this.watchEnded ??= "the API server closed the watch";
    });
    this.#writing = this.#write();
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#writing;
  }

  /** How often the API server has filled a watch cache from etcd, summed over all resources. */
  async cacheInitializations(): Promise<number> {
    const samples = (await this.get("/metrics")).matchAll(/^apiserver_watch_cache_initializations_total\{.*\} (\d+)$/gm);
    return [...samples].reduce((sum, [, count]) => sum + Number(count), 0);
  }

  async #write(): Promise<void> {
    for (let number = 0; !this.#stopping; number += 1) {
      const name = `write-${number}`;
      const startMs = performance.now();
      try {
        await text(await this.#send(CONFIG_MAPS, { metadata: { name }, data: { value: "x".repeat(1000) } }));
        this.acknowledged.push(name);
      } catch (error) {
        this.failures.push(`${new Date().toISOString()} ${error}`);
      }
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
      await sleep(PAUSE_MS);
    }
  }

  async #send(path: string, body?: object): Promise<IncomingMessage> {
    const options = { agent: this.#agent, method: body === undefined ? "GET" : "POST", headers: { "content-type": "application/json" } };
    const sent = request(this.#url + path, options).end(JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    if ((response.statusCode ?? 500) >= 300) throw new Error(`${response.statusCode} ${await text(response)}`);
    return response;
  }
}
