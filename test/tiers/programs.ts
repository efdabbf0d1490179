/** What the tests need besides this repository. `.ci/tools` installs it, and sets the variables. */
import { accessSync, constants, existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Returns what is missing, if anything. */
type Check = (env: NodeJS.ProcessEnv) => string | undefined;

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

function onPath(...names: string[]): Check {
  return ({ PATH = "" }) => {
    const absent = names.find((name) => !PATH.split(delimiter).some((folder) => isExecutable(join(folder, name))));
    return absent && `${absent} is not on the PATH`;
  };
}

/** The variable names a file, or a directory with these files. */
function named(variable: string, ...files: string[]): Check {
  return (env) => {
    const path = env[variable];
    if (!path) return `${variable} is not set`;
    const absent = [path, ...files.map((file) => join(path, file))].find((one) => !existsSync(one));
    return absent && `${absent} does not exist (${variable})`;
  };
}

const SERVER = "dist/cli/holdfast.cjs";
const ETCDS = ["3.5", "3.6", "3.7"].flatMap((version) => [`${version}/etcd`, `${version}/etcdctl`]);

const FOR_RELEASE = {
  Go: onPath("go"),
  etcd: named("HOLDFAST_ORACLE_ETCD"),
  etcdctl: named("HOLDFAST_ORACLE_ETCDCTL"),
  etcdutl: named("HOLDFAST_ORACLE_ETCDUTL"),
  "etcd 3.4": named("HOLDFAST_ETCD_VERSIONS", "3.4/etcd", "3.4/etcdctl"),
  "etcd 3.5 to 3.7": named("HOLDFAST_ETCD_VERSIONS", ...ETCDS),
  "the last release": named("HOLDFAST_RELEASED", SERVER),
  SeaweedFS: named("HOLDFAST_SEAWEEDFS"),
  nginx: named("HOLDFAST_NGINX"),
  Kubernetes: named("HOLDFAST_KUBERNETES", "helm", "kubectl", "kubeadm", "kube-apiserver"),
  Patroni: named("HOLDFAST_PATRONI"),
  PostgreSQL: named("HOLDFAST_POSTGRESQL", "postgres"),
  Chromium: (env) => (env.CHROMIUM ? named("CHROMIUM") : onPath("chromium"))(env),
  "system tools": onPath("ip", "nsenter", "strace", "curl", "jq"),
  "packaging tools": onPath("mmdebstrap", "skopeo", "bwrap"),
  namespaces: (env) => (env.HOLDFAST_NAMESPACES ? undefined : "they need root, unshare and ip"),
} satisfies Record<string, Check>;

const blockDevices: Check = (env) => {
  const absent = ["/dev/fuse", "/dev/loop-control"].find((path) => !existsSync(path));
  return absent === undefined ? onPath("mkfs.ext4")(env) : `${absent} does not exist`;
};

const PROGRAMS = { ...FOR_RELEASE, "block devices": blockDevices, QEMU: onPath("qemu-system-x86_64", "mke2fs"), Wine: onPath("wine") };

export type Program = keyof typeof PROGRAMS;

export const RELEASE_PROGRAMS = Object.keys(FOR_RELEASE) as readonly Program[];

/** One line for each that is missing, with its name and the reason. */
export function missingPrograms(programs: readonly Program[], env: NodeJS.ProcessEnv): string[] {
  return [...new Set(programs)].flatMap((program) => {
    const reason = PROGRAMS[program](env);
    return reason === undefined ? [] : [`missing ${program}: ${reason}`];
  });
}
