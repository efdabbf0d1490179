/**
 * The first founder of `holdfast join`, as a crash leaves it between its first start and the
 * removal of its marker.
 */
import { cpSync, existsSync, readFileSync } from "node:fs";
import type { Disk } from "../../../src/base/disk.ts";
import { joiningConfig } from "../member-config.ts";
import type { Released } from "./released.ts";

export async function makeInterruptedFounder(released: Released, dataDir: string): Promise<void> {
  const running = `${dataDir}-running`;
  const { config, cluster } = joiningConfig("founder", running);
  const real = released.disk();
  const disk: Disk = {
    ...real,
    rename(from, to) {
      const endsFounding = to === `${running}/replica` && existsSync(to) && readFileSync(to).includes('"founding"');
      // Synchronous, so the member does nothing meanwhile.
      if (endsFounding) cpSync(running, dataDir, { recursive: true });
      return real.rename(from, to);
    },
  };
  const server = await released.startInCluster({ ...config, disk, listenPeerUrls: ["http://127.0.0.1:0"] }, {}, cluster);
  await server.ready;
  await server.close();
}
