/** `--data-dir`: reaches the member of `joinCluster` by its directory, as `attach` does. */
import { EtcdError } from "../../base/errors.ts";
import { absolutePath } from "../../base/system/paths.ts";
import type { Need } from "../../embed/attach.ts";
import { ExitError } from "../cobra/command.ts";
import { clock } from "./clock.ts";
import type { AttachedMember } from "./endpoint.ts";

export interface DirectoryUse {
  readonly need: Need;
  /** The exit status if the member cannot be reached. */
  readonly status: number;
}

/** @throws ExitError */
export async function attachTo(dataDir: string, waitMs: number, { need, status }: DirectoryUse): Promise<AttachedMember> {
  const { RunningMember } = await import("../../embed/attach.ts");
  const directory = absolutePath(dataDir);
  const member = new RunningMember(directory, need);
  try {
    await member.wait({ waitMs, clock });
  } catch (error) {
    throw EtcdError.is(error) ? new ExitError(status, error.message) : error;
  }
  return { endpoint: `dir://${directory}`, dial: () => member.dial() };
}
