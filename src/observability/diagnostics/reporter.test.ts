import { expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { Reporter } from "./reporter.ts";

it("logs a peer that is too old once for each connection, and never requests the release of etcd", async () => {
  const clock = new ManualClock();
  const releases = ["0.9.0", "0.10.0", "etcd"];
  const [logged, requested]: [unknown[], string[]] = [[], []];
  let connection = 1;
  const requestPeer = async (id: bigint): Promise<Uint8Array> => {
    requested.push(`${releases[Number(id)]}`);
    return utf8Bytes(JSON.stringify({ release: releases[Number(id)] }));
  };
  const member = {
    deps: { clock, logger: { error: (fields: object) => logged.push(fields) } },
    timers: { after: (ms: number, run: () => void) => clock.timer(ms, run) },
    shutdown: {},
    state: { membership: { list: () => releases.map((_, at) => ({ id: BigInt(at), name: `n${at}` })) } },
    transport: { kindOf: (id: bigint) => (id === 2n ? "etcd" : "holdfast"), activeSince: () => connection },
    requests: { core: { requestPeer, realWallMs: () => 0 } },
  };
  new Reporter(member as never).watchReleases();
  for (connection of [1, 1, 2]) {
    clock.advance(5000);
    await new Promise(setImmediate);
  }
  expect(requested).toEqual(["0.9.0", "0.10.0", "0.9.0", "0.10.0"]);
  expect(logged).toMatchObject([0, 1].map(() => ({ member: "n0", release: "0.9.0" })));
});
