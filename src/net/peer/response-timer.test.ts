import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo, LookupFunction } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { responseTimer } from "./response-timer.ts";

it("does not count the lookup against the peer's time", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const clock = new ManualClock();
  const lookup: LookupFunction = (_host, _options, callback) =>
    clock.timer(5000, () => callback(null, [{ address: "127.0.0.1", family: 4 }]));
  const endpoint = { secure: false, host: "peer.test", port: (server.address() as AddressInfo).port };
  const sent = request({ ...endpoint, lookup, agent: false }).on("error", () => undefined);
  onTestFinished(() => {
    sent.destroy();
    server.close();
  });
  const failures: string[] = [];
  responseTimer(sent, endpoint, { clock, timeoutMs: 2000 }, (error) => failures.push(error.message));
  await once(sent.end(), "socket");
  clock.advance(6999);
  await once(server, "request");
  expect(failures).toEqual([]);
  clock.advance(1);
  expect(failures).toEqual(["no response within 2000 ms"]);
});
