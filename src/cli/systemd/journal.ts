/**
 * Log lines to systemd's journal, in its own protocol: fields of which the line is one, with the
 * level as priority.
 */
import type { DatagramSocket } from "./datagram.ts";

export const JOURNAL_SOCKET = "/run/systemd/journal/socket";

/** Of syslog. */
const PRIORITIES: Readonly<Record<string, number>> = { debug: 7, info: 6, warn: 4, error: 3, fatal: 2 };
const PRIORITY_DEFAULT = 6;

export interface JournalParts {
  /** Throws the system's error. */
  connect(): DatagramSocket;
  /** Gets the lines that the journal does not take. */
  readonly fallback: (line: string) => void;
}

export class JournalStream {
  readonly #parts: JournalParts;
  #socket: DatagramSocket | undefined;

  /** Throws the system's error when there is no journal. */
  constructor(parts: JournalParts) {
    this.#parts = parts;
    this.#socket = parts.connect();
  }

  /** One line, with its end. Throws only EAGAIN, while the journal's queue is full. */
  write(line: string): void {
    const message = entryOf(line.trimEnd());
    // A journal that was restarted is another socket.
    if (!this.#send(message) && !this.#send(message)) this.#parts.fallback(line);
  }

  #send(message: string): boolean {
    try {
      this.#socket ??= this.#parts.connect();
      this.#socket.send(message);
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EAGAIN") throw error;
      this.#socket?.close();
      this.#socket = undefined;
      return false;
    }
  }
}

function entryOf(line: string): string {
  const level = /^\{"level":"(\w+)"/.exec(line)?.[1] ?? /^\S+\t(\w+)\t/.exec(line)?.[1] ?? "";
  const module = /"caller":"([^":]*)\/[^"/]*"/.exec(line)?.[1] ?? "main";
  // Log lines hold no line ends, so the short form of a field does.
  return `MESSAGE=${line}\nPRIORITY=${PRIORITIES[level] ?? PRIORITY_DEFAULT}\nPACKAGE=${module}\nSYSLOG_IDENTIFIER=holdfast\n`;
}
