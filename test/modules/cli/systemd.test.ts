/** The server as a service of systemd: what it tells the service manager, and when. */
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { perform } from "./stage.ts";

const ALONE = ["--name", "n1", "--data-dir", "/d"];
const WATCHED = { NOTIFY_SOCKET: "@manager", WATCHDOG_USEC: "10000000", WATCHDOG_PID: "42" };

it("systemd receives ready, watchdog and stopping notifications", async () => {
  const stage = perform(ALONE, { environment: WATCHED });
  await stage.listening;
  expect(stage.told).toEqual([]);
  stage.server.becomeReady();
  await expect.poll(() => stage.told).toEqual(["@manager READY=1"]);
  expect(stage.log().map((line) => line.msg)).toContain("successfully notified init daemon");
  stage.clock.advance(4999);
  expect(stage.told).toHaveLength(1);
  stage.clock.advance(1);
  stage.clock.advance(5000);
  expect(stage.told.slice(1)).toEqual(["@manager WATCHDOG=1", "@manager WATCHDOG=1"]);
  stage.signal("SIGTERM");
  expect(await stage.ending).toEqual({ signal: "SIGTERM" });
  expect(stage.told.slice(3)).toEqual(["@manager STOPPING=1"]);
  expect(stage.clock.pending).toBe(0);
});

it("systemd's start timeout is extended whenever a takeover makes progress", async () => {
  const stage = perform(ALONE, {
    environment: { NOTIFY_SOCKET: "@manager" },
    whileStarting: (onStatus, clock) => {
      onStatus("begun");
      clock.advance(10_000);
      onStatus("nearly done");
    },
  });
  await stage.listening;
  stage.server.becomeReady();
  await expect
    .poll(() => stage.told)
    .toEqual([
      "@manager STATUS=begun\nEXTEND_TIMEOUT_USEC=90000000",
      "@manager STATUS=nearly done\nEXTEND_TIMEOUT_USEC=100000000",
      "@manager READY=1\nSTATUS=",
    ]);
  stage.signal("SIGTERM");
  await stage.ending;
});

it("systemd receives STOPPING after a failure, and no READY afterwards", async () => {
  const stage = perform(ALONE, { environment: WATCHED });
  await stage.listening;
  stage.server.fail(new Error("broken disk"));
  expect(await stage.ending).toEqual({ status: 1 });
  stage.server.becomeReady();
  await stage.server.ready;
  expect(stage.told).toEqual(["@manager STOPPING=1"]);
});

it.each([
  ["of another process", { WATCHDOG_PID: "43" }],
  ["that is none", { WATCHDOG_USEC: "" }],
  ["that is no number", { WATCHDOG_USEC: "often" }],
])("systemd receives no pings for a watchdog %s", async (_, environment) => {
  const stage = perform(ALONE, { environment: { ...WATCHED, ...environment } });
  await stage.listening;
  stage.server.becomeReady();
  await expect.poll(() => stage.log().map((line) => line.msg)).toContain("successfully notified init daemon");
  stage.clock.advance(60_000);
  expect(stage.told).toEqual(["@manager READY=1"]);
  stage.signal("SIGTERM");
  await stage.ending;
});

it("an unreachable systemd does not stop the server", async () => {
  const stage = perform(ALONE, { environment: { NOTIFY_SOCKET: "/nowhere/notify" } });
  await stage.listening;
  stage.server.becomeReady();
  await expect
    .poll(() => stage.log().find((line) => line.msg === "failed to notify systemd for readiness"))
    .toMatchObject({ level: "error", error: "connect /nowhere/notify: ENOENT" });
  stage.signal("SIGINT");
  expect(await stage.ending).toEqual({ signal: "SIGINT" });
});

it.each([
  ["EADDRINUSE", WATCHED, false],
  ["EADDRNOTAVAIL", WATCHED, true],
  ["EADDRINUSE", {}, true],
])("a start that fails with %s in %j is repeated by the unit: %s", async (code, environment, isRepeated) => {
  const unit = readFileSync(new URL("../../../deploy/systemd/holdfast.service", import.meta.url), "utf8");
  expect(unit).toMatch(/^StartLimitIntervalSec=0$/m);
  const whileStarting = (): never => {
    throw Object.assign(new Error(code), { code, syscall: "listen", address: "10.0.0.1", port: 2380 });
  };
  expect(await perform(ALONE, { environment, whileStarting }).ending).toEqual({ status: isRepeated ? 1 : 78 });
  expect(unit).toMatch(/^RestartPreventExitStatus=2 78$/m);
});

it.each<[Record<string, string>, number]>([
  [{ ETCD_QUOTA_BACKEND_BYTES: "8GB" }, 78],
  [{ ETCD_ELECTION_TIMEOUT: "1" }, 78],
  [{ ETCD_NAME: "also a flag" }, 78],
  [{ ETCD_CONFIG_FILE: "/unparsable" }, 78],
  [{ ETCD_CONFIG_FILE: "/nowhere/config" }, 1],
  [{ ETCD_CLUSTER_SECRET_FILE: "/nowhere/secret" }, 1],
  [{ ETCD_PEER_CERT_FILE: "/nowhere/cert", ETCD_PEER_KEY_FILE: "/nowhere/key" }, 1],
  [{ ETCD_LOG_OUTPUTS: "/nowhere/log" }, 1],
])("a start with %j exits with %d under systemd, and with 1 elsewhere", async (environment, status) => {
  const files = { "/unparsable": "name: [" };
  expect(await perform(ALONE, { environment: { ...environment, ...WATCHED }, files }).ending).toEqual({ status });
  expect(await perform(ALONE, { environment, files }).ending).toEqual({ status: 1 });
});
