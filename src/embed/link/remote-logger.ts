/** A logger whose lines are written by another thread. */
import type { LogFields, Logger } from "../../base/logger.ts";

export interface LogLine {
  readonly is: "log";
  readonly level: "debug" | "info" | "warn" | "error";
  readonly fields: LogFields;
  readonly message: string;
}

export function remoteLogger(post: (line: LogLine) => void, own: LogFields = {}): Logger {
  const line = (level: LogLine["level"]) => (fields: LogFields, message: string) =>
    post({ is: "log", level, fields: cloneable({ ...own, ...fields }), message });
  return {
    debug: line("debug"),
    info: line("info"),
    warn: line("warn"),
    error: line("error"),
    child: (fields) => remoteLogger(post, { ...own, ...fields }),
  };
}

/** A field that cannot cross would lose the line, or the thread: it becomes text. */
function cloneable(fields: LogFields): LogFields {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => {
      if (typeof value === "function" || typeof value === "symbol") return [name, String(value)];
      return [name, typeof value === "object" && value !== null && !Array.isArray(value) ? String(value) : value];
    }),
  );
}
