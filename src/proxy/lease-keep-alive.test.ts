import { expect, test } from "vitest";
import { ManualClock, settle } from "../../test/support/manual-clock.ts";
import * as api from "../api/index.ts";
import { KeepAliveCoalescer } from "./lease-keep-alive.ts";
import type { Upstream } from "./upstream.ts";

test("clients that arrive while a keep-alive is in flight share the next one, which sees a revocation in between", async () => {
  const sent: bigint[] = [];
  let deliver = (_responses: api.LeaseKeepAliveResponse[]): void => undefined;
  const call = {
    send: ({ id }: api.LeaseKeepAliveRequest) => sent.push(id),
    next: () =>
      new Promise((resolve) => {
        deliver = resolve;
      }),
    close: () => undefined,
  };
  const respond = async (ttl: number): Promise<void> => {
    deliver([api.LeaseKeepAliveResponse.create({ id: 7n, ttl })]);
    await settle();
  };
  const keepAlives = new KeepAliveCoalescer({ clock: new ManualClock(), duplex: () => ({ call, waitMs: 0 }) } as unknown as Upstream);
  const responses = Promise.all([1, 2, 3].map(() => keepAlives.renew(7n, undefined)));
  expect(sent).toEqual([7n]);
  await respond(60);
  await respond(0);
  expect((await responses).map(({ ttl }) => ttl)).toEqual([60, 0, 0]);
  expect(sent).toEqual([7n, 7n]);
  keepAlives.close();
});
