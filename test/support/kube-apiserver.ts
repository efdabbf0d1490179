/** Runs Kubernetes' programs against a cluster, on loopback. */
import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { ServerProcess } from "./server-process.ts";
import { eventually } from "./waiting.ts";

const STARTUP_MS = 300_000;

export class KubeApiServer implements AsyncDisposable {
  readonly kubeconfig: string;
  readonly #tools: string;
  readonly #directory: string;
  readonly #port: number;
  readonly #url: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #processes: ServerProcess[] = [];
  #agent: Agent | undefined;

  /** `tools` has the programs, and `directory` takes their files. */
  constructor(tools: string, directory: string, port = 6443) {
    this.#tools = tools;
    this.#directory = directory;
    this.#port = port;
    this.#url = `https://127.0.0.1:${port}`;
    this.kubeconfig = join(directory, "kubeconfig");
    this.#env = { HOME: directory, KUBECONFIG: this.kubeconfig };
  }

  async start(etcdUrl: string, flags = ""): Promise<void> {
    const [key, tokens, ca] = [this.#path("sa.key"), this.#path("tokens.csv"), this.#path("apiserver.crt")];
    writeFileSync(key, generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ type: "pkcs1", format: "pem" }));
    writeFileSync(tokens, "token,admin,1,system:masters\n");
    writeFileSync(
      this.kubeconfig,
      JSON.stringify({
        clusters: [{ name: "test", cluster: { server: this.#url, "certificate-authority": ca } }],
        users: [{ name: "test", user: { token: "token" } }],
        contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
        "current-context": "test",
      }),
    );
    const server = this.spawn(
      "kube-apiserver",
      `--etcd-servers=${etcdUrl} --cert-dir=${this.#directory} --token-auth-file=${tokens} --bind-address=127.0.0.1
       --secure-port=${this.#port} --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24
       --service-account-issuer=test --service-account-key-file=${key} --service-account-signing-key-file=${key} ${flags}`,
    );
    const isReady = (): Promise<string> => {
      // The API server writes its certificate during its first start.
      this.#agent?.destroy();
      this.#agent = new Agent({ ca: readFileSync(ca), keepAlive: true });
      return this.send("GET", "/readyz");
    };
    await eventually<unknown>("the API server is ready", () => server.ending !== undefined || isReady(), STARTUP_MS);
    if (server.ending !== undefined) throw new Error(`the API server has exited:\n${server.output().slice(-2000)}`);
  }

  /** The program runs until `stop`. */
  spawn(name: string, flags: string): ServerProcess {
    const kind = { name, command: [join(this.#tools, name)] } as const;
    const started = new ServerProcess(kind, flags.trim().split(/\s+/), this.#path(`${name}.log`), this.#env);
    this.#processes.push(started);
    return started;
  }

  async kubectl(words: string): Promise<string> {
    return (await promisify(execFile)(join(this.#tools, "kubectl"), words.split(" "), { env: this.#env })).stdout;
  }

  /** One request, which is never retried. @throws the status code and the body of a failure */
  async send(method: "GET" | "POST" | "PATCH" | "DELETE", path: string, body?: object): Promise<string> {
    const headers = { authorization: "Bearer token", "content-type": `application/${method === "PATCH" ? "merge-patch+json" : "json"}` };
    const sent = request(this.#url + path, { agent: this.#agent, method, headers }).end(JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    if ((response.statusCode ?? 500) >= 300) throw new Error(`${response.statusCode} ${await text(response)}`);
    return text(response);
  }

  /** Kills the programs. `start` may follow. */
  async stop(): Promise<void> {
    this.#agent?.destroy();
    await Promise.all(this.#processes.map((one) => one.kill()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }
}
