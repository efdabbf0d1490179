/** Runs one step of CI, and counts its results so that no failure is lost. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { PassThrough } from "node:stream";

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export interface Outcome {
  /** Null after a signal. */
  readonly status: number | null;
  /** The end of stdout and stderr. */
  readonly output: string;
}

const OUTPUT_LENGTH_MAX = 64 * 1024;
const COUNTS = /^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm;
/** A process that a step has left behind may keep the pipes open. */
const DRAIN_MS = 5000;

/** At the limit, `timeout` ends the command's whole process group. */
export async function runCommand(words: readonly string[], minutes: number, env: NodeJS.ProcessEnv): Promise<Outcome> {
  const child = spawn("timeout", ["--kill-after=20", `${minutes}m`, ...words], { env, stdio: ["ignore", "pipe", "pipe"] });
  const pipes = [child.stdout, child.stderr];
  let output = "";
  for (const pipe of pipes) {
    pipe.setEncoding("utf8").on("data", (text: string) => process.stdout.write(text));
    // Whole lines only, so that text from one pipe never becomes part of a line from the other.
    const input = pipe.pipe(new PassThrough());
    createInterface({ input }).on("line", (line) => {
      output = `${output}${line}\n`.slice(-OUTPUT_LENGTH_MAX);
    });
    const abandon = (): void => {
      pipe.unpipe(input);
      // Only the end of its input makes readline emit an unfinished line.
      input.once("end", () => pipe.destroy()).end();
    };
    child.once("exit", () => setTimeout(abandon, DRAIN_MS).unref());
  }
  const stop = (): boolean => child.kill();
  process.once("exit", stop);
  const [status] = await once(child, "close");
  process.off("exit", stop);
  return { status, output };
}

export interface CountingRules {
  readonly countsAsOne?: boolean;
  /** Of all results, rounded up. */
  readonly skippedPercentMax?: number;
}

/**
 * A step fails if its status or its last counts say so, if it has counted nothing, and if it has
 * skipped too much. `reason` completes a sentence about a failed step.
 */
export function countsOf({ status, output }: Outcome, rules: CountingRules = {}): { counts: Counts; reason: string } {
  const last = [...output.matchAll(COUNTS)].at(-1) ?? [];
  const [passed = 0, counted = 0, skipped = 0] = last.slice(1).map((text) => Number(text ?? 0));
  const all = passed + counted + skipped;
  const { skippedPercentMax = 100 } = rules;
  const allowed = passed === 0 && skippedPercentMax < 100 ? 0 : Math.ceil((all * skippedPercentMax) / 100);
  const failed = Math.max(counted, status !== 0 || all === 0 || skipped > allowed ? 1 : 0);
  const reason =
    status === 0 && skipped > allowed ? `skipped ${skipped} of ${all}, but may skip ${allowed}` : `ended with status ${status}`;
  if (rules.countsAsOne !== true) return { counts: { passed, failed, skipped }, reason };
  const verdict = failed > 0 ? "failed" : passed > 0 ? "passed" : "skipped";
  return { counts: { passed: 0, failed: 0, skipped: 0, [verdict]: 1 }, reason };
}

export function describeCounts({ passed, failed, skipped }: Counts): string {
  return `${passed} passed, ${failed} failed, ${skipped} skipped`;
}
