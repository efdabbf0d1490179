/**
 * Turns a pod's specification into a command. It runs as the pod's user, in a root directory where
 * only the volumes are writable. A built checkout stands in for the image. Limits are not enforced.
 */
import assert from "node:assert/strict";
import { chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ControlPlane, GATEWAY } from "./control-plane.ts";

export interface Metadata {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string;
  readonly deletionTimestamp?: string;
}

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { fieldRef?: { fieldPath: string } } & Partial<
    Record<"secretKeyRef" | "configMapKeyRef", { name: string; key: string }>
  >;
}

interface ContainerSpec extends Partial<Record<"startupProbe" | "livenessProbe" | "readinessProbe", Probe>> {
  readonly image: string;
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly env?: readonly Variable[];
  readonly envFrom?: readonly { secretRef: { name: string; optional?: boolean } }[];
  readonly ports?: readonly { name: string; containerPort: number }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
}

export interface Pod {
  readonly metadata: Metadata;
  readonly spec: {
    readonly containers: readonly [ContainerSpec];
    readonly volumes: readonly { name: string; secret?: { secretName: string }; persistentVolumeClaim?: { claimName: string } }[];
    readonly subdomain?: string;
    readonly restartPolicy: string;
    readonly serviceAccountName: string;
    readonly terminationGracePeriodSeconds: number;
    readonly securityContext: { readonly runAsUser: number };
  };
}

export interface Runtime {
  readonly plane: ControlPlane;
  readonly directory: string;
  /** The pods' /etc/hosts, which stands in for the cluster's DNS. */
  readonly hostsFile: string;
  checkoutOf(image: string): string;
}

/** Returns the words that run a command of the image in the container. */
export type Enter = (command: readonly string[]) => string[];

const PROGRAMS: Readonly<Record<string, string>> = { etcd: "holdfast.cjs", etcdctl: "etcdctl.js", etcdutl: "etcdutl.js" };

export const volumeOf = (directory: string, claimUid: string): string => join(directory, `volume-${claimUid}`);

/** Undefined while a volume claim is missing or being deleted. */
export async function prepareContainer(pod: Pod, runtime: Runtime): Promise<Enter | undefined> {
  const { plane, directory, hostsFile } = runtime;
  const { containers, volumes, securityContext } = pod.spec;
  const [{ image, volumeMounts }] = containers;
  const user = securityContext.runAsUser;
  const root = join(directory, `root-${pod.metadata.uid}`);
  const mounts = [`mount --bind '${runtime.checkoutOf(image)}' app`];
  for (const { name, mountPath } of volumeMounts) {
    const { secret, persistentVolumeClaim: wanted } = volumes.find((volume) => volume.name === name) ?? assert.fail(`no volume ${name}`);
    mkdirSync(join(root, mountPath), { recursive: true });
    if (wanted === undefined) {
      const files = await (secret === undefined ? accountFiles(pod, plane) : readSecret(pod, plane, secret.secretName));
      for (const [file, text] of Object.entries(files)) writeFileSync(join(root, mountPath, file), text);
      continue;
    }
    const path = `namespaces/${pod.metadata.namespace}/persistentvolumeclaims/${wanted.claimName}`;
    const claim = await plane.request<{ metadata: Metadata }>("GET", path);
    if (claim === undefined || claim.metadata.deletionTimestamp !== undefined) return undefined;
    const volume = volumeOf(directory, claim.metadata.uid);
    mkdirSync(join(volume, "lost+found"), { recursive: true });
    chownSync(volume, user, user);
    mounts.push(`mount --bind '${volume}' '.${mountPath}'`);
  }
  const script = `cd '${root}'; mkdir -p app etc; touch node etc/hosts; echo 'hosts: files' >etc/nsswitch.conf
    for path in /usr /lib* /proc /dev; do mkdir -p ".$path"; mount --rbind "$path" ".$path"; done
    mount --bind '${process.execPath}' node; mount --bind '${hostsFile}' etc/hosts; ${mounts.join("; ")}
    exec chroot --userspec=${user}:${user} . /usr/bin/env -i "$@"`;
  const env = await environmentOf(pod, plane);
  return ([program = "", ...args]) => [
    ...["unshare", "--mount", "sh", "-ec", script, "sh", ...Object.entries(env).map((entry) => entry.join("="))],
    ...["/node", `/app/dist/cli/${PROGRAMS[program.replace("/usr/local/bin/", "")]}`, ...args.map((text) => expand(text, env))],
  ];
}

async function environmentOf(pod: Pod, plane: ControlPlane): Promise<Record<string, string>> {
  const [{ env: variables = [], envFrom = [] }] = pod.spec.containers;
  // The kubelet sets these.
  const env: Record<string, string> = { KUBERNETES_SERVICE_HOST: GATEWAY, KUBERNETES_SERVICE_PORT: "6443" };
  const fields: Record<string, string> = { "metadata.name": pod.metadata.name, "metadata.namespace": pod.metadata.namespace };
  for (const { secretRef } of envFrom) Object.assign(env, await readSecret(pod, plane, secretRef.name, secretRef.optional));
  for (const { name, value = "", valueFrom: { fieldRef, secretKeyRef, configMapKeyRef } = {} } of variables) {
    let text: string | undefined = expand(value, env);
    if (fieldRef !== undefined) text = fields[fieldRef.fieldPath];
    if (secretKeyRef !== undefined) text = (await readSecret(pod, plane, secretKeyRef.name))[secretKeyRef.key];
    if (configMapKeyRef !== undefined) {
      const path = `namespaces/${pod.metadata.namespace}/configmaps/${configMapKeyRef.name}`;
      text = (await plane.request<{ data: Record<string, string> }>("GET", path))?.data[configMapKeyRef.key];
    }
    env[name] = text ?? assert.fail(`${name} has no value`);
  }
  return env;
}

function expand(text: string, env: Readonly<Record<string, string>>): string {
  return text.replace(/\$\$|\$\((\w+)\)/g, (all, name?: string) => (name === undefined ? "$" : (env[name] ?? all)));
}

async function readSecret({ metadata }: Pod, plane: ControlPlane, name: string, isOptional = false): Promise<Record<string, string>> {
  const secret = await plane.request<{ data: Record<string, string> }>("GET", `namespaces/${metadata.namespace}/secrets/${name}`);
  assert(secret !== undefined || isOptional, `the secret ${name} does not exist`);
  return Object.fromEntries(Object.entries(secret?.data ?? {}).map(([key, text]) => [key, Buffer.from(text, "base64").toString()]));
}

async function accountFiles({ metadata: { namespace }, spec }: Pod, plane: ControlPlane): Promise<Record<string, string>> {
  const path = `namespaces/${namespace}/serviceaccounts/${spec.serviceAccountName}/token`;
  const issued = await plane.request<{ status: { token: string } }>("POST", path, {});
  return { namespace, token: issued?.status.token ?? assert.fail(`${path} is missing`), "ca.crt": readFileSync(plane.caFile, "utf8") };
}
