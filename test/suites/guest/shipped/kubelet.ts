/** kubeadm's etcd pod with our patch, under a kubelet without an API server. */
import assert from "node:assert/strict";
import { shellBlocks } from "../../../support/guide.ts";
import type { SystemdGuest } from "../systemd-guest.ts";
import { type Checks, retried } from "./check.ts";
import { requireGreeting, writeGreeting } from "./gateway.ts";

/** The guide's other commands need a running etcd. The kubeadm trial runs them. */
const INSTALL = shellBlocks("guides/replacing-etcd", "Patch the static pod")[0].split("\n").slice(0, 2).join("\n");
/** kubeadm rejects a loopback address, so the guest gives its loopback interface this one too. */
const ADDRESS = "192.0.2.2";
const PKI = "/etc/kubernetes/pki/etcd";
const MEMBER = { port: 2379, ca: `${PKI}/ca.crt`, identity: `${PKI}/healthcheck-client` };
const PODS = "curl --silent --fail http://127.0.0.1:10255/pods";

/** The guest cannot pull Kubernetes' pause image. `catatonit -P` does the same. */
const START_CONTAINERD = `
tar -C /usr/bin -ch catatonit | podman import --change 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause:1
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
containerd.runtimes.runc = { runtime_type = "io.containerd.runc.v2", options = { SystemdCgroup = true } }
END
systemctl start containerd
podman save localhost/pause:1 | ctr -n k8s.io images import -`;

const WRITE_MANIFEST = `
ip address add ${ADDRESS} dev lo
cat >kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: { advertiseAddress: ${ADDRESS} }
patches: { directory: /etc/kubernetes/patches }
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(./kubeadm version -o short | grep -o '^v[0-9.]*')
encryptionAlgorithm: ECDSA-P256
END
./kubeadm init phase certs all --config kubeadm.yaml
./kubeadm init phase etcd local --config kubeadm.yaml`;

const START_KUBELET = `
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: systemd
enableServer: false
address: 127.0.0.1
readOnlyPort: 10255
authentication: { webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
END
systemd-run --unit kubelet /mnt/kubelet --config /mnt/kubelet.yaml --node-ip ${ADDRESS}`;

/** The kubelet reports the container as ready after kubeadm's startup and readiness probes pass. */
async function requireReady(guest: SystemdGuest, restarts: number): Promise<void> {
  const pods = await guest.run(retried(`${PODS} | grep '"ready":true,"restartCount":${restarts},'`));
  assert.match(JSON.parse(pods).items[0].status.containerStatuses[0].image, /\/holdfast:/);
}

export const KUBELET: Checks = {
  "the patched static pod passes kubeadm's probes and accepts a write": async (guest) => {
    for (const script of [START_CONTAINERD, INSTALL, WRITE_MANIFEST, START_KUBELET]) await guest.run(script);
    await requireReady(guest, 0);
    await writeGreeting(guest, MEMBER);
  },

  "the kubelet restarts the member after kill -9, and the write is kept": async (guest) => {
    await guest.run("kill -9 $(pgrep --full '^etcd --')");
    await requireReady(guest, 1);
    await requireGreeting(guest, MEMBER);
  },
};
