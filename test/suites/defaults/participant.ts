/** A process that runs the workload: one instance of a replica, or the network client. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Program, type ProgramOptions } from "../../support/program.ts";
import { WATCHED } from "./data.ts";
import { CALL_KINDS, type CallKind, Journal, withOutcome } from "./journal.ts";
import { until } from "./until.ts";

/** The guide asks for a minute. */
const STOP_MS = 60_000;
const CALLS_MIN = 10;

export class Participant {
  readonly journal: Journal;
  isRunning = true;
  readonly #program: Program;

  constructor(directory: string, name: string, command: readonly string[], options: ProgramOptions) {
    this.journal = new Journal(directory, name);
    const logFile = join(directory, `${name}.log`);
    this.#program = new Program([...command, directory, name], { ...options, interactive: true, logFile });
    void this.#program.ended.then(() => assert(!this.isRunning, `${name} has ended by itself:\n${this.output()}`));
  }

  output(): string {
    return this.#program.output();
  }

  async untilWatching(): Promise<void> {
    await until(`${this.journal.name} has started its watches`, () => this.journal.entries("watching").length === WATCHED.length);
  }

  resume(): void {
    this.#program.type("resume\n");
  }

  /** Waits for more calls of every kind, so that no check passes for lack of them. */
  async untilProgress(): Promise<void> {
    for (const [kind, count] of CALL_KINDS.map((one) => [one, this.#endedAsExpected(one)] as const))
      await until(
        `${this.journal.name} has ${CALLS_MIN} more calls of the kind ${kind}`,
        () => this.#endedAsExpected(kind) >= count + CALLS_MIN,
      );
  }

  /** Resolves when no call is in flight. The watches and the worker continue. */
  async pause(): Promise<void> {
    const before = this.journal.entries("paused").length;
    this.#program.type("pause\n");
    await until(`${this.journal.name} has paused`, () => this.journal.entries("paused").length > before);
  }

  async stop(): Promise<void> {
    this.isRunning = false;
    await this.#program.stop(STOP_MS);
    assert.deepEqual(this.#program.ending, { code: 0, signal: null }, `${this.journal.name} has not stopped gracefully:\n${this.output()}`);
  }

  async kill(): Promise<void> {
    this.isRunning = false;
    await this.#program.kill();
  }

  #endedAsExpected(kind: CallKind): number {
    return withOutcome(this.journal.calls(kind), kind === "runaway" ? "full" : "acknowledged").length;
  }
}
