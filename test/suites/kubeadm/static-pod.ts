/**
 * Stands in for the kubelet and the container runtime: runs the container of a static pod, and
 * replaces it when the manifest changes. It does not run probes.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { Program } from "../../support/program.ts";
import { sleep } from "../../support/waiting.ts";
import type { Host } from "./host.ts";

const GRACE_MS = 30_000;
const IMAGE_USER = 65_532;

interface Container {
  readonly image: string;
  readonly command: readonly string[];
  readonly securityContext?: { readonly runAsUser?: number };
  readonly volumeMounts: readonly { readonly mountPath: string }[];
}

/** `ctr -n k8s.io images import FILE`, for an image with one layer. */
export const CTR = `set -e
root=/var/lib/images/$(tar -xOf "$5" manifest.json | jq -r '.[0].RepoTags[0]')
mkdir -p "$root"
tar -xOf "$5" "$(tar -xOf "$5" manifest.json | jq -r '.[0].Layers[0]')" | tar -xz -C "$root"`;

export class StaticPod {
  /** How often a container was started. */
  starts = 0;
  readonly #host: Host;
  readonly #manifest: string;
  readonly #log: string;
  readonly #program: string;

  /**
   * `program` runs in place of the image that kubeadm names. A container that exits by itself fails
   * the trial.
   */
  constructor(host: Host, name: string, program: string) {
    this.#host = host;
    this.#manifest = `/etc/kubernetes/manifests/${name}.yaml`;
    this.#log = join(host.directory, `${name}.log`);
    this.#program = program;
    void this.#follow();
  }

  log(): string {
    return readFileSync(this.#log, "utf8");
  }

  async #follow(): Promise<never> {
    let running = "";
    let child: Program | undefined;
    for (; ; await sleep(250)) {
      if (child?.ending !== undefined) throw new Error(`a container exited: see ${this.#log}`);
      const wanted = existsSync(this.#host.file(this.#manifest)) ? this.#host.read(this.#manifest) : "";
      if (wanted === running) continue;
      await child?.stop(GRACE_MS);
      running = wanted;
      child = wanted === "" ? undefined : this.#start(parse(wanted).spec.containers[0]);
    }
  }

  #start(container: Container): Program {
    const command = container.image.startsWith("registry.k8s.io/") ? [this.#program, ...container.command.slice(1)] : inImage(container);
    this.starts += 1;
    return new Program(["nsenter", ...this.#host.enter(command)], { logFile: this.#log });
  }
}

/** kubeadm mounts each volume at the path that it has on the host. */
function inImage({ image, command, securityContext, volumeMounts }: Container): string[] {
  const user = securityContext?.runAsUser ?? IMAGE_USER;
  const paths = [...volumeMounts.map(({ mountPath }) => mountPath), "/dev", "/proc"];
  const script = `
    cd /var/lib/images/${image}
    for path in ${paths.join(" ")}; do mkdir -p ".$path"; mount --rbind "$path" ".$path"; done
    exec chroot --userspec=${user}:${user} . "$@"`;
  return ["unshare", "--mount", "sh", "-ec", script, "sh", ...command];
}
