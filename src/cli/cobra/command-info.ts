/** The names and flags of commands, for dispatch, help and completion. */
import type { Command } from "./command.ts";
import type { FlagSpec } from "./flags.ts";

export function nameOf(command: { readonly use: string }): string {
  return command.use.split(" ", 1)[0] as string;
}

export function pathText<Context>(path: readonly Command<Context>[]): string {
  return path.map(nameOf).join(" ");
}

export const HELP_FLAG = "help";

export function localFlags<Context>(command: Command<Context>): FlagSpec[] {
  const help: FlagSpec = { name: HELP_FLAG, short: "h", kind: "bool", help: `help for ${nameOf(command)}` };
  return [...(command.flags ?? []), ...(command.persistentFlags ?? []), help];
}
