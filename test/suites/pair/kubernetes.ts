/**
 * An API server and a controller manager for each machine. They use only that machine's member, and
 * keep running when it is lost. A controller manager that loses its leadership exits, and is
 * restarted as a kubelet would do.
 */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { KubeApiServer } from "../../support/kube-apiserver.ts";
import { until } from "../examples/disasters/deployment.ts";
import { note } from "../examples/rollouts/load.ts";
import type { Fault } from "./faults.ts";
import type { Host, Pair } from "./pair.ts";

const APPS = "/apis/apps/v1/namespaces/default";

export async function underKubernetes(pair: Pair, steps: readonly (readonly [string, Fault])[]): Promise<void> {
  const tools = process.env.HOLDFAST_KUBERNETES ?? assert.fail("HOLDFAST_KUBERNETES must name a directory with Kubernetes' programs");
  await pair.deploy();
  const servers: KubeApiServer[] = [];
  for (const { home, at, url } of pair.list) {
    mkdirSync(join(home, "kubernetes"));
    const server = new KubeApiServer(tools, join(home, "kubernetes"), 6443 + at);
    await server.start(url);
    servers.push(server);
  }
  let exits = 0;
  const manage = (server: KubeApiServer): void => {
    const flags = `--kubeconfig=${server.kubeconfig} --secure-port=0 --controllers=deployment`;
    void server.spawn("kube-controller-manager", flags).ended.then(() => {
      exits += 1;
      manage(server);
    });
  };
  for (const server of servers) manage(server);

  const names: string[] = [];
  /** Creates a deployment through that machine, and waits for the controller's replica set. */
  const reconcile = async ({ at }: Host): Promise<string> => {
    const [server, name, startedMs] = [servers[at] as KubeApiServer, `app-${names.length}`, performance.now()];
    const [labels, seconds] = [{ name }, (): string => `${((performance.now() - startedMs) / 1000).toFixed(1)} s`];
    const template = { metadata: { labels }, spec: { containers: [{ name, image: "none" }] } };
    const create = (): Promise<string> =>
      server.send("POST", `${APPS}/deployments`, { metadata: { name }, spec: { selector: { matchLabels: labels }, template } });
    await until(`${name} exists`, () => create().catch(() => server.send("GET", `${APPS}/deployments/${name}`)));
    names.push(name);
    const created = seconds();
    await until(`${name} has a replica set`, async () => (await server.send("GET", `${APPS}/replicasets`)).includes(`"${name}-`));
    return `created after ${created}, reconciled after ${seconds()}`;
  };
  await reconcile(pair.list[0]);
  for (const [at, [name, fault]] of steps.entries()) {
    await fault(pair, pair.list[at % 2] as Host, async (survivor) => note(`${name}: ${await reconcile(survivor)}`));
    await pair.untilProtected();
    for (const host of pair.list) await reconcile(host);
    note(`${name}: both API servers work again; controller managers have exited ${exits} times`);
  }
  for (const server of servers) {
    const { items } = JSON.parse(await server.send("GET", `${APPS}/replicasets`)) as {
      items: { metadata: { labels: { name: string } } }[];
    };
    assert.deepEqual(items.map(({ metadata }) => metadata.labels.name).sort(), names.toSorted(), "each deployment has one replica set");
  }
}
