/** A tool's interface to its process. It is injected so that tests need no real process. */

import { createInterface } from "node:readline";
import { isatty } from "node:tty";
import { ExitError } from "./command.ts";
import { runProgram } from "./run-program.ts";
import { processOutput, type ToolOutput } from "./tool-output.ts";

export type StopSignal = "SIGINT" | "SIGTERM";

/** The exit status of etcdctl for bad arguments. */
const BAD_ARGUMENTS = 128;

export interface ToolIo extends ToolOutput {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly stdin: ToolInput;
  /**
   * Calls `handler` on the next SIGINT or SIGTERM, which would otherwise end the process. Returns a
   * function that removes the handler.
   */
  onSignal(handler: (signal: StopSignal) => void): () => void;
  /**
   * Runs a program with inherited streams and these extra variables. Resolves with its exit status,
   * and rejects if it cannot start. With `signal`, the program and its descendants are terminated
   * by an abort, and by whatever would end this process. `variables` must then be unique to this
   * run.
   */
  runProgram(words: readonly string[], variables: Readonly<Record<string, string>>, signal?: AbortSignal): Promise<number>;
}

export interface ToolInput {
  readonly isTerminal: boolean;
  /** Everything until the end. */
  readAll(): Promise<Uint8Array>;
  /** The same for input that may not fit in memory. */
  chunks(): AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  /**
   * The next line without its terminator, including an unterminated last line; undefined at EOF.
   */
  readLine(): Promise<string | undefined>;
  /** Prompts on the terminal without echo. */
  readSecret(prompt: string): Promise<string>;
}

/** Node's own process. */
export function processIo(): ToolIo {
  return {
    ...processOutput(),
    environment: process.env,
    stdin: processInput(),
    onSignal(handler) {
      const handlers = (["SIGINT", "SIGTERM"] as const).map((signal) => {
        const one = (): void => handler(signal);
        process.once(signal, one);
        return () => process.off(signal, one);
      });
      return () => {
        for (const off of handlers) off();
      };
    },
    runProgram,
  };
}

/**
 * Node has already replaced invalid bytes with U+FFFD, so one that the user typed is rejected too.
 * @throws ExitError
 */
export function requireUtf8(text: string, source: string): void {
  if (!text.includes("\ufffd")) return;
  const advice = 'Pass a binary value to put on stdin, or binary keys and values to txn as "\\xff"';
  throw new ExitError(BAD_ARGUMENTS, `${source} is not UTF-8, or contains U+FFFD. ${advice}`);
}

function processInput(): ToolInput {
  // Any use of `process.stdin` makes a pipe non-blocking, also for the programs that share it.
  const isTerminal = isatty(0);
  let lines: AsyncIterator<string> | undefined;
  const readLine = async (): Promise<string | undefined> => {
    lines ??= createInterface({ input: process.stdin, crlfDelay: Number.POSITIVE_INFINITY })[Symbol.asyncIterator]();
    const next = await lines.next();
    if (next.done === true) return undefined;
    requireUtf8(next.value, "a line of the input");
    return next.value;
  };
  return {
    isTerminal,
    readLine,
    chunks: () => process.stdin,
    async readAll() {
      const chunks: Buffer[] = [];
      for await (const chunk of process.stdin) chunks.push(chunk as Buffer);
      return Buffer.concat(chunks);
    },
    async readSecret(prompt) {
      process.stdout.write(prompt);
      const text = isTerminal ? await typedSecretly() : ((await readLine()) ?? "");
      process.stdout.write("\n");
      return text;
    },
  };
}

/** One line from the terminal, not echoed. */
function typedSecretly(): Promise<string> {
  const { stdin } = process;
  return new Promise((resolve) => {
    stdin.setRawMode(true);
    let text = "";
    const done = (): void => {
      stdin.off("data", take);
      stdin.off("end", done);
      stdin.setRawMode(false);
      stdin.pause();
      resolve(text);
    };
    const take = (chunk: Buffer): void => {
      for (const character of chunk.toString("utf8")) {
        if (character === "\r" || character === "\n" || character === "\u0004") {
          done();
          return;
        }
        if (character === "\u0003") {
          stdin.setRawMode(false);
          process.kill(process.pid, "SIGINT");
          return;
        }
        if (character === "\u007f" || character === "\b") text = text.slice(0, -1);
        else text += character;
      }
    };
    stdin.on("data", take);
    stdin.on("end", done);
    stdin.resume();
  });
}
