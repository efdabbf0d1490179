/** A member whose store is on a real block device that stops serving reads. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import * as api from "../../../src/api/index.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import { eventually } from "../../support/waiting.ts";
import type { Scenario, Stage } from "../scenario.ts";
import { StallingDevice } from "../stalling-device.ts";

/** Together, the lists need several times as many reads as the device's queue holds. */
const FOLDERS = 8;
const KEYS_PER_FOLDER = 300;
const VALUE_BYTES = 6000;
const KEYS_PER_TXN = 100;
const PROBE_MS_MAX = 5000;
const LIST_MS_MAX = 60_000;

/** The folders take turns, so that the rows of one are too far apart for a single read. */
async function fill(cluster: ProcessCluster, member: Member): Promise<void> {
  for (let first = 0; first < FOLDERS * KEYS_PER_FOLDER; first += KEYS_PER_TXN) {
    const success = Array.from({ length: KEYS_PER_TXN }, (_, n) => ({
      request_put: { key: btoa(`${(first + n) % FOLDERS}/${first + n}`), value: randomBytes(VALUE_BYTES).toString("base64") },
    }));
    await cluster.call(member, "/v3/kv/txn", { success });
  }
}

async function listWhileStalled(stage: Stage, cluster: ProcessCluster, member: Member, device: StallingDevice): Promise<void> {
  const probe = async (path: string): Promise<string> => {
    const response = await fetch(`${member.spec.clientUrl}${path}`, { signal: AbortSignal.timeout(PROBE_MS_MAX) }).catch(() => undefined);
    stage.require(response !== undefined, `${path} gets no response while the device stalls`);
    return (response as Response).text();
  };
  const list = async (folder: number): Promise<number> => {
    const text = await cluster.call(member, "/v3/kv/range", { key: btoa(`${folder}/`), range_end: btoa(`${folder}0`) }, LIST_MS_MAX);
    return api.parseJson(api.RangeResponse, text).kvs.length;
  };
  let lists: Promise<unknown[]>;
  {
    await using _ = await device.stall();
    lists = Promise.all(Array.from({ length: FOLDERS }, (_unused, folder) => list(folder).catch(String)));
    await probe("/livez");
    await eventually("the member reports the hung read", async () => (await probe("/readyz")).includes("a read of the store"));
    stage.require((await probe("/livez")).trim() === "ok", "/livez fails while the device stalls");
  }
  const counts = await lists;
  stage.require(
    counts.every((count) => count === KEYS_PER_FOLDER),
    `the lists that waited for the device: ${counts.join(", ")}`,
  );
  await eventually("the member is ready again", async () => (await probe("/readyz")).trim() === "ok");
}

export const SLOW_DEVICE_SCENARIO: Scenario = {
  name: "slow-device",
  about: "the reads of a real block device stall under eight cold lists. The member responds to probes and reports the disk; needs root",
  quick: false,
  onlyByName: true,
  async run(stage) {
    using device = new StallingDevice(join(stage.directory, "device"));
    const flags = ["--value-cache-bytes=1", "--range-cache-bytes=1", `--wal-dir=${join(stage.directory, "wal")}`];
    const cluster = stage.cluster(1, { flags, dataDirectories: { n1: join(device.path, "n1") } });
    const member = cluster.list[0] as Member;
    try {
      await cluster.startAll();
      await fill(cluster, member);
      // After a restart, the rows are only in the files.
      await cluster.stop(member);
      await cluster.start(member);
      await listWhileStalled(stage, cluster, member, device);
    } finally {
      await cluster.kill(member);
    }
  },
};
