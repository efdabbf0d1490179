/** Opens the outputs of `--log-outputs` so that none can block the process. */
import { constants, fstatSync, openSync, writeSync } from "node:fs";
import { systemClock } from "../base/system/clock.ts";
import type { LogRotation } from "../config/index.ts";
import { LogBuffer } from "./log-buffer.ts";
import { RotatingFile } from "./rotating-file.ts";
import { connectDatagram } from "./systemd/datagram.ts";
import { JOURNAL_SOCKET, JournalStream } from "./systemd/journal.ts";

/** How long an exit waits for a slow reader to take the last lines. */
const EXIT_WAIT_MS = 1000;
const EXIT_RETRY_MS = 10;

export class LogOutputs {
  /** An output takes lines again after it has dropped some. */
  onResumed: (dropped: number) => void = () => undefined;
  readonly #buffers = new Map<string, LogBuffer>();

  /** See `ProcessIo.logStream`. */
  open(output: string, rotation?: LogRotation): { write(text: string): void } {
    const isFile = !["stderr", "stdout", "systemd/journal"].includes(output);
    if (isFile && rotation !== undefined) return new RotatingFile(output, rotation, () => systemClock().wallMs());
    return this.#buffers.getOrInsertComputed(
      output,
      () => new LogBuffer({ send: this.#senderFor(output), onResumed: (lines) => this.onResumed(lines) }),
    );
  }

  /** Blocks briefly, because the last lines before an exit often say why. */
  flushBeforeExit(): void {
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    const flush = (): boolean => [...this.#buffers.values()].filter((buffer) => !buffer.flush()).length === 0;
    for (let waitedMs = 0; !flush() && waitedMs < EXIT_WAIT_MS; waitedMs += EXIT_RETRY_MS) Atomics.wait(sleeper, 0, 0, EXIT_RETRY_MS);
  }

  #senderFor(output: string): (bytes: Buffer) => number {
    if (output !== "systemd/journal") {
      const fd = withoutBlocking(
        output === "stderr" ? process.stderr.fd : output === "stdout" ? process.stdout.fd : openSync(output, "a", 0o644),
      );
      return (bytes) => writeSync(fd, bytes);
    }
    const journal = new JournalStream({
      connect: () => connectDatagram(JOURNAL_SOCKET, { blocks: false }),
      fallback: (line) => this.open("stderr").write(line),
    });
    return (bytes) => {
      journal.write(bytes.toString());
      return bytes.length;
    };
  }
}

/**
 * Node makes the pipes and sockets of stdout and stderr non-blocking, but not a terminal or a named
 * pipe. Another process that shares them can also undo it. Linux can open them a second time, with
 * flags of their own.
 */
function withoutBlocking(fd: number): number {
  try {
    const stats = fstatSync(fd, { bigint: true }); // cobra/tool-output.ts says why.
    if (process.platform !== "linux" || !(stats.isFIFO() || stats.isCharacterDevice())) return fd;
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    return fd; // It belongs to another user, or has no reader.
  }
}
