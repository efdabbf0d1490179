/**
 * What the tests of the gRPC proxy share: a proxy in this process, in front of whatever is there,
 * and clients of it.
 */

import { silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemRandom } from "../../../src/base/system/random.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { type ConnectOptions, createClient, type EtcdClient } from "../../../src/client/index.ts";
import type { EtcdServer } from "../../../src/index.ts";
import { GrpcProxy, type GrpcProxyOptions } from "../../../src/proxy/index.ts";

export interface RunningProxy extends AsyncDisposable {
  readonly proxy: GrpcProxy;
  readonly url: string;
  /** Another client of it; closed with it. */
  connect(options?: Partial<ConnectOptions>): EtcdClient;
}

export async function proxyTo(endpoints: readonly string[], options: Partial<GrpcProxyOptions> = {}): Promise<RunningProxy> {
  const proxy = new GrpcProxy({
    ...{ clock: systemClock(), random: systemRandom(), logger: silentLogger, connectionsMax: 1000, syncMs: 0 },
    ...{ address: { kind: "tcp", host: "127.0.0.1", port: 0 }, advertisedUrl: "http://proxy:1", namespace: "" },
    ...{ readsInOrder: false, enableProfiling: false, logsCalls: false },
    upstream: { endpoints, tls: undefined, connectTimeoutMs: 5000, requestBytesMax: 1_572_864, messageBytesMax: 2 ** 31 - 1 },
    ...options,
  });
  await proxy.start();
  const clients: EtcdClient[] = [];
  const url = `http://127.0.0.1:${proxy.port}`;
  return {
    ...{ proxy, url },
    connect(how) {
      const client = createClient({ endpoints: [url], transport: grpc(), ...how });
      clients.push(client);
      return client;
    },
    async [Symbol.asyncDispose]() {
      for (const client of clients) client.close();
      await proxy.close();
    },
  };
}

/** A metric of a member, by its name and labels as they stand in the text. */
export async function metricOf({ metrics }: Pick<EtcdServer, "metrics">, name: string): Promise<number> {
  const line = (await metrics.text()).split("\n").find((text) => text.startsWith(`${name} `));
  return Number(line?.slice(name.length + 1) ?? Number.NaN);
}
