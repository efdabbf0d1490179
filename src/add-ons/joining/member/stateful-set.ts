/** Determines whether a terminating pod will return, from the replica count of its StatefulSet. */
import { existsSync, readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";

export const SERVICE_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";

/** With the handover, this fits into the default grace period of 30 s. */
const ANSWER_MS = 8000;
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;

export interface PodOptions {
  /** The directory where Kubernetes mounts the token, CA and namespace. */
  readonly serviceAccount: string;
  /** The pod's, such as `holdfast-2`. */
  readonly podName: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

interface StatefulSet {
  readonly metadata?: { readonly deletionTimestamp?: string };
  readonly spec?: { readonly replicas?: number; readonly ordinals?: { readonly start?: number } };
}

/** Undefined outside Kubernetes, and in a pod without its service account. */
export function podNamespace(): string | undefined {
  const path = join(SERVICE_ACCOUNT, "namespace");
  return existsSync(path) ? readFileSync(path, "utf8").trim() : undefined;
}

/** @throws when Kubernetes does not say */
export async function isScaledAway(pod: PodOptions): Promise<boolean> {
  const { name, ordinal } = placeOf(pod);
  const { metadata, spec } = await readStatefulSet(name, pod);
  const { replicas = 1, ordinals } = spec ?? {};
  // No member leaves when the whole cluster is stopped or deleted, because the volumes remain.
  if (metadata?.deletionTimestamp !== undefined || replicas === 0) return false;
  return ordinal >= (ordinals?.start ?? 0) + replicas;
}

/** The number of pods that share this pod's flags. @throws when Kubernetes does not say */
export async function replicaCount(pod: PodOptions): Promise<number> {
  return (await readStatefulSet(placeOf(pod).name, pod)).spec?.replicas ?? 1;
}

function placeOf({ podName }: PodOptions): { name: string; ordinal: number } {
  const [, name, ordinal] = /^(.+)-(\d+)$/.exec(podName) ?? [];
  if (name === undefined) throw new Error(`${podName} is not the name of a StatefulSet pod`);
  return { name, ordinal: Number(ordinal) };
}

function readStatefulSet(name: string, { serviceAccount, environment }: PodOptions): Promise<StatefulSet> {
  const read = (file: string): string => readFileSync(join(serviceAccount, file), "utf8").trim();
  const path = `/apis/apps/v1/namespaces/${read("namespace")}/statefulsets/${name}`;
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = environment;
  if (host === undefined || port === undefined) throw new Error("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set");
  const headers = { authorization: `Bearer ${read("token")}`, accept: "application/json" };
  return new Promise((resolve, reject) => {
    const options = { host, port, path, headers, ca: read("ca.crt"), signal: AbortSignal.timeout(ANSWER_MS), agent: false };
    const call = request(options, (answer) => {
      let text = "";
      answer.setEncoding("utf8");
      answer.on("data", (piece: string) => {
        text += piece;
        if (text.length > ANSWER_BYTES_MAX) call.destroy(new Error("the answer is too long"));
      });
      answer.on("error", reject);
      answer.on("end", () => {
        if (answer.statusCode !== 200) reject(new Error(`status ${answer.statusCode} for ${path}`));
        else
          try {
            resolve(JSON.parse(text) as StatefulSet);
          } catch (error) {
            reject(error);
          }
      });
    });
    call.on("error", reject);
    call.end();
  });
}
