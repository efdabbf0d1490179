/** The options with which Node has started. */
import { builtin } from "./builtin.ts";

/**
 * The executable's Node reads this variable instead of `NODE_OPTIONS`, which may be meant for
 * another application. The build renames it, so both names must have the same length.
 */
export const EXECUTABLE_OPTIONS = "HOLDFAST_OPT";

export function optionsVariable(): string {
  return builtin<typeof import("node:sea")>("node:sea")?.isSea() === true ? EXECUTABLE_OPTIONS : "NODE_OPTIONS";
}

/** Separated by spaces. The last of equal options counts, so the command line has precedence. */
export function nodeOptions(): string {
  return [process.env[optionsVariable()] ?? "", ...process.execArgv].join(" ");
}
