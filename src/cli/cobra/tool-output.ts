/** A tool's standard output and standard error. */
import { fstatSync, writeFileSync } from "node:fs";
import type { Output } from "./command.ts";

export interface ToolOutput extends Output {
  /**
   * Resolves when all output has left the process. Node buffers what a pipe does not take at once,
   * and an exit discards it. There is no deadline, because the reader may be a pager.
   */
  flush(): Promise<void>;
  /** Makes `flush` resolve immediately, for a command whose exit no reader may delay. */
  disableFlush(): void;
}

export function processOutput(): ToolOutput {
  const streams = [process.stdout, process.stderr];
  for (const stream of streams) stream.on("error", exitAfterWriteError);
  // After a stat of a pipe without `bigint`, Node's next import does not resolve symlinks, such as
  // pnpm's: `realpathSync` reads that stat's buffer.
  const isFile = fstatSync(process.stdout.fd, { bigint: true }).isFile();
  let flushes = true;
  return {
    stdout: isFile ? writeToFile : (data) => void process.stdout.write(data),
    stderr: (text) => void process.stderr.write(text),
    async flush() {
      if (flushes) await Promise.all(streams.map(flushStream));
    },
    disableFlush() {
      flushes = false;
    },
  };
}

/** `process.stdout` ignores a partial write, as on a disk that fills up. */
function writeToFile(data: string | Uint8Array): void {
  try {
    writeFileSync(process.stdout.fd, data);
  } catch (error) {
    exitAfterWriteError(error as Error);
  }
}

async function flushStream(stream: NodeJS.WriteStream): Promise<void> {
  if (stream.errored) exitAfterWriteError(stream.errored);
  if (stream.writableLength === 0) return;
  const error = await new Promise<Error | null | undefined>((resolve) => stream.write("", resolve));
  if (error) exitAfterWriteError(error);
}

function exitAfterWriteError({ code, message }: NodeJS.ErrnoException): never {
  // A reader such as `head` has all that it wants, so a finished command keeps its status.
  if (code === "EPIPE") process.exit(process.exitCode ?? 1);
  process.stderr.write(`Error: cannot write the output: ${message}\n`);
  process.exit(1);
}
