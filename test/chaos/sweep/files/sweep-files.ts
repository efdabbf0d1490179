/**
 * Random damage to the files of real members, on the real file system. The trials run in a child
 * process, many in each, so that one that aborts the process is seen and the others still run.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { bundle } from "../../../support/faulty-code.ts";

export interface FileSweep {
  /** The seeds are [from, to). One picks the file, the place and the kind of the damage. */
  readonly from: number;
  readonly to: number;
  readonly members: 1 | 3;
  /** Only running members, and only damage that the system does not report. */
  readonly silently: boolean;
  /** Leaves out the store that is large enough for a saved index. */
  readonly small: boolean;
}

export interface ChildJob extends FileSweep {
  readonly work: string;
}

export type ChildLine = { damage: string } | { outcome: string } | { wrong: string };

export interface FileReport {
  /** How many trials ended in each good way. */
  readonly outcomes: Record<string, number>;
  readonly violations: string[];
}

/** A trial that reports nothing for this long hangs. */
const SILENCE_MS = 300_000;

export async function sweepFiles(sweep: FileSweep, onProgress?: (text: string) => void): Promise<FileReport> {
  const report: FileReport = { outcomes: {}, violations: [] };
  // As one file it starts in a tenth of the time.
  await using child = await bundle([], ["test/chaos/sweep/files/trials-child.ts"]);
  for (let from = sweep.from; from < sweep.to;) {
    const work = mkdtempSync(join(tmpdir(), "holdfast-files-"));
    try {
      from = await runChild(child.paths[0] as string, { ...sweep, from, work }, report, onProgress);
    } finally {
      rmSync(work, { recursive: true, force: true });
    }
  }
  return report;
}

/** Returns the first seed that it has not tried. */
async function runChild(
  program: string,
  job: ChildJob,
  { outcomes, violations }: FileReport,
  onProgress?: (text: string) => void,
): Promise<number> {
  // The cluster keeps its data in the temporary directory.
  const env = job.members === 3 ? { ...process.env, TMPDIR: job.work } : process.env;
  const child = spawn(process.execPath, [program, JSON.stringify(job)], { env, stdio: ["ignore", "pipe", "pipe"] });
  const closed = once(child, "close");
  const deadline = setTimeout(() => child.kill("SIGKILL"), SILENCE_MS);
  let errors = "";
  child.stderr.on("data", (chunk) => {
    errors = `${errors}${chunk}`.slice(-1000);
  });
  let seed = job.from;
  let damage = "before any damage";
  for await (const text of createInterface(child.stdout)) {
    deadline.refresh();
    const line = JSON.parse(text) as ChildLine;
    if ("damage" in line) {
      damage = line.damage;
      continue;
    }
    if ("wrong" in line) violations.push(`seed ${seed} (${damage}): ${line.wrong}`);
    else outcomes[line.outcome] = (outcomes[line.outcome] ?? 0) + 1;
    seed += 1;
    damage = "before any damage";
    onProgress?.(`seed ${seed}, ${violations.length} failed${violations.length === 0 ? "" : `, the last: ${violations.at(-1)}`}`);
  }
  const [code, signal] = await closed;
  clearTimeout(deadline);
  if (code === 0) return seed;
  violations.push(`seed ${seed} (${damage}): the process ended with ${signal ?? code}: ${errors.trim()}`);
  return seed + 1;
}
