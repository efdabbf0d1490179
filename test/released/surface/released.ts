/** What was written down of the released package, besides its types. */
import { readFileSync } from "node:fs";
import { NEWEST_RELEASE } from "../releases.ts";
import type { Answer } from "./calls.ts";
import type { ToolCommand } from "./tool-commands.ts";

export interface ReleasedSetting {
  readonly flag: string;
  /** As `--help` tells it. */
  readonly shownDefault: string;
  /** Its name in a program's configuration. */
  readonly key: string;
  /** What the member is started with there when these words are given. */
  readonly value: unknown;
  readonly words: readonly string[];
  /** The same in the configuration file; undefined: it cannot be set there. */
  readonly file?: { readonly text: string; readonly value: unknown };
}

export interface ReleasedSettings {
  readonly settings: readonly ReleasedSetting[];
  /** Flags of older versions, and those that etcd forgets: taken, too. */
  readonly formerFlags: readonly string[];
}

export interface ReleasedTools {
  /** The proxy subcommands of the server. */
  readonly holdfast: readonly ToolCommand[];
  readonly holdfastctl: readonly ToolCommand[];
  readonly holdfastutl: readonly ToolCommand[];
}

export interface ReleasedCalls {
  readonly answers: readonly Answer[];
  readonly peerAnswers: readonly Answer[];
  /** Paths of the gRPC methods. */
  readonly methods: readonly string[];
}

function read(name: string): unknown {
  return JSON.parse(readFileSync(new URL(`${NEWEST_RELEASE}/${name}.json`, import.meta.url), "utf8"));
}

export const settings = (): ReleasedSettings => read("settings") as ReleasedSettings;
export const tools = (): ReleasedTools => read("tools") as ReleasedTools;
export const calls = (): ReleasedCalls => read("calls") as ReleasedCalls;
