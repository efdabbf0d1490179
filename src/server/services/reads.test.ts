import { expect, it } from "vitest";
import { rpcError } from "../../api/rpc-errors.ts";
import { Reads, type ReadsOptions } from "./reads.ts";

it.each([
  ["the login arrives promptly", [true], "apply 100"],
  ["a ReadIndex decides", [false, true], "apply 100, read"],
  ["the ReadIndex fails and the login arrives", [false, false, true], "apply 100, read, apply 7000"],
  ["nothing arrives", [false, false, false], "apply 100, read, apply 7000, invalid-auth-token"],
])("waits for an unknown token until %s", async (_, outcomes, expected) => {
  const steps: string[] = [];
  const step = async (name: string): Promise<void> => {
    if (outcomes[steps.push(name) - 1] !== true) throw rpcError("timeout-waiting-applied");
  };
  const reads = new Reads({
    clock: { monotonicMs: () => 0 },
    driver: { readsLocally: false },
    barrier: { wait: () => step("read") },
    applyLoop: { waitFor: (_index: number, ms: number) => step(`apply ${ms}`) },
    requestTimeoutMs: 7000,
    stopped: () => undefined,
  } as unknown as ReadsOptions);
  await reads.waitForToken(5, undefined).catch(({ reason }) => steps.push(reason));
  expect(steps.join(", ")).toBe(expected);
});
