import { expect, test } from "vitest";
import { stubServices } from "../../../test/support/stub-services.ts";
import { PutRequest, RangeRequest, rpcError, SERVICE_METHODS } from "../../api/index.ts";
import type { Services } from "../../server/index.ts";
import { rejectingServices, switchingServices } from "./switching-services.ts";

const versions = (): { server: string; cluster: string; storage: string } => ({ server: "1", cluster: "2", storage: "3" });

test("a service reference from before a restart calls the current instance", async () => {
  const lives = [stubServices(), stubServices()];
  let now: Services = lives[0] as Services;
  const services = switchingServices(() => now);
  const { put } = services.kv;
  await put(PutRequest.create({}), {});
  now = rejectingServices(rpcError("server-stopped"), versions);
  await expect(put(PutRequest.create({}), {})).rejects.toThrow("server stopped");
  expect(services.health.outage()).toContain("server stopped");
  now = lives[1] as Services;
  await put(PutRequest.create({}), {});
  await services.kv.range(RangeRequest.create({}), {});
  expect(lives.map(({ calls }) => calls.map(({ method }) => method))).toEqual([
    ["/etcdserverpb.KV/Put"],
    ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"],
  ]);
});

test("every method of every service rejects calls while no instance serves", async () => {
  const error = rpcError("server-stopped");
  const services = switchingServices(() => rejectingServices(error, versions));
  let refused = 0;
  for (const [name, methods] of Object.entries(SERVICE_METHODS)) {
    const service = services[name as keyof typeof SERVICE_METHODS] as unknown as Record<
      string,
      (request: object, context: object) => unknown
    >;
    expect(Object.keys(service)).toEqual(Object.keys(methods));
    for (const method of Object.keys(methods)) {
      const call = async (): Promise<unknown> => {
        const answer = service[method]?.({}, {});
        if (Symbol.asyncIterator in (answer as object)) for await (const _ of answer as AsyncIterable<object>) expect.unreachable();
        return answer;
      };
      await expect(call()).rejects.toBe(error);
      refused++;
    }
  }
  expect(refused).toBeGreaterThan(40);
});
