/** A client of the member that another process hosts. Nothing here may load the server's code. */
import { systemClock } from "../base/system/clock.ts";
import { absolutePath } from "../base/system/paths.ts";
import { rejectOn } from "../base/system/runtime.ts";
import { grpc } from "../client/grpc/index.ts";
import { createClient, type EtcdClient, InvalidUseError, OptionNames } from "../client/index.ts";
import type { AttachOptions } from "./attach.contract.ts";
import { RunningMember } from "./transports/running-member.ts";

export { type Need, RunningMember } from "./transports/running-member.ts";

const OPTIONS = new OptionNames<AttachOptions>({ dataDir: true, credentials: true, timeoutMs: true, waitMs: true, signal: true });

/** See `start.ts`. */
export async function attach(options: AttachOptions): Promise<EtcdClient> {
  rejectOn(["bun", "deno"], "attach");
  if (typeof options !== "object" || options === null) throw new InvalidUseError('attach takes an object, such as { dataDir: "data" }');
  OPTIONS.check("attach", options);
  const { dataDir = "default.etcd", credentials, timeoutMs, waitMs = 0, signal } = options;
  if (typeof dataDir !== "string" || dataDir === "") throw new InvalidUseError(`dataDir must be a path, not ${JSON.stringify(dataDir)}`);
  if (typeof waitMs !== "number" || !(waitMs >= 0)) throw new InvalidUseError(`waitMs must be a number of at least 0, not ${waitMs}`);
  const directory = absolutePath(dataDir);
  const member = new RunningMember(directory, "ready");
  await member.wait({ waitMs, signal, clock: systemClock() });
  // The client connects again after a restart or a takeover, and `dial` then finds the new host.
  return createClient({ endpoints: [`unix://${directory}`], transport: grpc({}, () => member.dial()), credentials, timeoutMs });
}
