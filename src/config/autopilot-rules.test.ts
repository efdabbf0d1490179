import { expect, it } from "vitest";
import { type EtcdConfig, resolveConfig } from "./config.ts";

const resolved = (input: EtcdConfig) => resolveConfig(input, { workingDirectory: "/w", defaultHost: () => undefined });

it.each<[EtcdConfig, string]>([
  [{ standby: true }, "--standby requires --autopilot"],
  [{ autopilot: true, standby: true }, "--standby needs the peer URLs of the running members"],
  [{ autopilot: true, autopilotDeadAfter: "9s" }, "--autopilot-dead-after is 9s, but must be at least 10 election timeouts (10s)"],
  [{ autopilot: true, autopilotMinVoters: 2 }, "must be 0 or at least 3"],
])("rejects %j", (config, message) => {
  expect(() => resolved(config)).toThrow(new RegExp(message.replace(/--[a-z-]+/g, "\\S+").replace(/[()]/g, "\\$&")));
});

it("the default threshold grows with a long election timeout", () => {
  expect(resolved({ autopilot: true }).server.autopilotDeadAfterMs).toBe(300_000);
  expect(resolved({ autopilot: true, electionTimeout: 50_000 }).server.autopilotDeadAfterMs).toBe(500_000);
});

it("warns of a priority without autopilot", () => {
  expect(resolved({ leaderPriority: 1 }).notices.map(({ message }) => message)).toContain(
    "--leader-priority has no effect without --autopilot",
  );
});
