/** A member whose event loop is watched, and what its watcher tells. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

const PROBE = new URL("loop-probe.mjs", import.meta.url).href;

export interface Turns {
  /** The longest, without what the thread waited for a processor. */
  readonly longestMs: number;
  /** The most that a processor worked in one. */
  readonly busiestMs: number;
  /** Above 50 ms. */
  readonly long: number;
  /** With a profile: what the longest did. */
  readonly what?: readonly string[];
}

export class TurnWatch implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), "holdfast-turns-"));

  /**
   * Members started from now on are watched. @param profile tells what took the longest turns; it
   * takes time, too.
   */
  constructor(profile = false) {
    process.env.HOLDFAST_TURNS = this.directory;
    if (profile) process.env.HOLDFAST_TURNS_PROFILE = "yes";
    // The probe loads as a module, which is too late for the server's own setting.
    process.env.UV_THREADPOOL_SIZE = "16";
  }

  kind(script: string, nodeFlags: readonly string[] = []): ServerKind {
    return holdfastKind(script, ["--import", PROBE, ...nodeFlags]);
  }

  /** Since it was asked before. */
  async take(pid: number): Promise<Turns> {
    const file = join(this.directory, `${pid}.json`);
    rmSync(file, { force: true });
    process.kill(pid, "SIGUSR2");
    return eventually("a member tells of its turns", () => JSON.parse(readFileSync(file, "utf8")) as Turns);
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
