/**
 * The first founder of `holdfast join`, as a crash leaves it between its first start and the
 * removal of its marker.
 */
import { cpSync } from "node:fs";
import { joiningConfig } from "../member-config.ts";
import type { Released } from "./released.ts";

export async function makeInterruptedFounder(released: Released, dataDir: string): Promise<void> {
  const running = `${dataDir}-running`;
  const { config, cluster } = joiningConfig("founder", running);
  const asReleased = { ...cluster, endsForGood: async () => false };
  const server = await released.startInCluster({ ...config, transport: () => released.network().transport() }, {}, asReleased);
  // Synchronous, so the member does nothing meanwhile.
  cpSync(running, dataDir, { recursive: true });
  await server.ready;
  await server.close();
}
