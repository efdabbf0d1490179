/** A real kube-apiserver with RBAC and a real kube-controller-manager, with helm and kubectl. */
import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { SERVER } from "../../support/built.ts";
import { holdfastKind, ServerProcess } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

/** The address of this process on the network of `namedMachines`. */
export const GATEWAY = "10.77.0.1";
export const PATIENCE_MS = 180_000;
/** `kubectl proxy`, which adds TLS and the administrator's token. */
const PROXY = "http://127.0.0.1:8001";

/** Its processes end with this one. */
export class ControlPlane {
  readonly caFile: string;
  readonly #tools: string;
  readonly #directory: string;
  readonly #env: { readonly HOME: string; readonly KUBECONFIG: string };

  constructor(tools: string, directory: string) {
    this.#tools = tools;
    this.#directory = directory;
    this.#env = { HOME: directory, KUBECONFIG: join(directory, "kubeconfig") };
    this.caFile = join(directory, "apiserver.crt");
  }

  async start(): Promise<void> {
    const path = (name: string): string => join(this.#directory, name);
    const start = (name: string, flags: string): ServerProcess =>
      new ServerProcess({ name, command: [join(this.#tools, name)] }, flags.split(/\s+/), path(`${name}.log`), this.#env);
    const key = path("accounts.key");
    writeFileSync(key, generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ type: "sec1", format: "pem" }));
    writeFileSync(path("tokens.csv"), "token,admin,1,system:masters\n");
    await this.kubectl(`config set-cluster test --server=https://${GATEWAY}:6443 --certificate-authority=${this.caFile}`);
    await this.kubectl("config set-credentials test --token=token");
    await this.kubectl("config set-context test --cluster=test --user=test");
    await this.kubectl("config use-context test");
    new ServerProcess(holdfastKind(SERVER), ["--data-dir", path("store")], path("store.log"), {});
    start(
      "kube-apiserver",
      `--etcd-servers=http://127.0.0.1:2379 --cert-dir=${this.#directory} --token-auth-file=${path("tokens.csv")}
       --bind-address=${GATEWAY} --advertise-address=${GATEWAY} --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/24
       --service-account-issuer=test --service-account-key-file=${key} --service-account-signing-key-file=${key}`,
    );
    await eventually("the API server is ready", () => this.kubectl("get --raw /readyz"), PATIENCE_MS);
    start("kubectl", "proxy");
    start(
      "kube-controller-manager",
      `--kubeconfig=${this.#env.KUBECONFIG} --leader-elect=false --secure-port=0
       --controllers=statefulset,job,serviceaccount,disruption,pvc-protection,garbagecollector`,
    );
    await eventually("the controllers run", () => this.request("GET", "namespaces/default/serviceaccounts/default"), PATIENCE_MS);
  }

  kubectl(words: string, input?: string): Promise<string> {
    return this.#run("kubectl", words, input);
  }

  helm(words: string, input?: string): Promise<string> {
    return this.#run("helm", words, input);
  }

  /** A request to the core API. Undefined if the object is gone or was replaced. */
  async request<T>(method: string, path: string, body?: object): Promise<T | undefined> {
    const response = await fetch(`${PROXY}/api/v1/${path}`, {
      method,
      headers: { "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json" },
      body: body === undefined ? null : JSON.stringify(body),
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    const text = await response.text();
    if (response.status === 404 || response.status === 409) return undefined;
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return JSON.parse(text) as T;
  }

  async #run(name: string, words: string, input: string | undefined): Promise<string> {
    const running = promisify(execFile)(join(this.#tools, name), words.split(" "), { env: this.#env, timeout: PATIENCE_MS });
    running.child.stdin?.end(input);
    return (await running).stdout;
  }
}
