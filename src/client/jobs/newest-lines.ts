/**
 * The lines that have most recently received their first job. With thousands of waiting lines, as
 * during an import, one round takes seconds. These lines therefore get a fixed share of the claims,
 * newest first. The other claims stay round-robin, so no line starves.
 */

const NEWEST_LINES_MAX = 32;
/** The claims in the usual order between two claims of a newest line. */
const ORDINARY_CLAIMS = 3;

interface FirstJob {
  readonly line: string;
  readonly key: string;
  /** The revision that added it. */
  readonly revision: number;
}

export class NewestLines {
  /** Newest first. */
  #jobs: FirstJob[] = [];
  #ordinaryClaims = ORDINARY_CLAIMS;

  /** Newest first. */
  get lines(): string[] {
    return this.#jobs.map(({ line }) => line);
  }

  /** Whether the next claim may go to one of {@link lines}. */
  get isDue(): boolean {
    return this.#jobs.length > 0 && this.#ordinaryClaims >= ORDINARY_CLAIMS;
  }

  keyOf(line: string): string | undefined {
    return this.#jobs.find((job) => job.line === line)?.key;
  }

  /** Returns the line that no longer fits, which can be the job's own. */
  add(job: FirstJob): string | undefined {
    if (this.keyOf(job.line) !== undefined) return undefined;
    const older = this.#jobs.findIndex(({ revision }) => revision < job.revision);
    this.#jobs.splice(older < 0 ? this.#jobs.length : older, 0, job);
    return this.#jobs.length > NEWEST_LINES_MAX ? this.#jobs.pop()?.line : undefined;
  }

  delete(line: string): boolean {
    const at = this.#jobs.findIndex((job) => job.line === line);
    if (at >= 0) this.#jobs.splice(at, 1);
    return at >= 0;
  }

  /** Any worker has claimed a job of the line. */
  onClaimed(line: string): void {
    this.#ordinaryClaims = this.delete(line) ? 0 : this.#ordinaryClaims + 1;
  }
}
