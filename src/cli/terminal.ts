/** What the server command shows a person, instead of the JSON log that it gives a program. */
import type { ResolvedConfig } from "../config/index.ts";
import { consoleMode, consoleUrl } from "../embed/listeners/console-url.ts";

/** etcd's warnings about the default settings, which every start without flags would show. */
const ABOUT_DEFAULTS =
  /^(Running http and grpc server on single port|it isn't recommended to use default name|'data-dir' was empty|simple token is not)/;

/** Turns JSON log lines into `WARN message name=value`. */
export function terminalStream(write: (text: string) => void): { write(text: string): void } {
  return {
    write(text) {
      const { level, ts: _ts, caller: _caller, msg, stacktrace, ...fields } = JSON.parse(text) as Record<string, unknown>;
      if (ABOUT_DEFAULTS.test(String(msg))) return;
      // JSON escapes control characters, which a client could use to control the terminal.
      const details = Object.entries(fields).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
      write(
        `${String(level).toUpperCase()} ${String(msg)}${details.join("")}\n${stacktrace === undefined ? "" : `${String(stacktrace)}\n`}`,
      );
    },
  };
}

interface Urls {
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
}

/** `isLogShort`: only warnings and errors follow. */
export function banner({ clientUrls, peerUrls }: Urls, resolved: ResolvedConfig, isLogShort: boolean): string {
  const url = clientUrls.find((candidate) => candidate.startsWith("http://"));
  const lines = ["", "holdfast is ready.", `  clients  ${clientUrls.join(", ")}`, `  members  ${peerUrls.join(", ")}`];
  if (!resolved.server.inMemory) lines.push(`  data     ${resolved.server.dataDirectory}`);
  const console = consoleMode(resolved) === "off" ? undefined : consoleUrl(clientUrls, consoleMode(resolved) !== "auto");
  if (console !== undefined) lines.push(`  console  ${console}`);
  if (url !== undefined) {
    lines.push(
      "Try (keys and values are base64):",
      `  curl ${url}/v3/kv/put -d '{"key": "Zm9v", "value": "YmFy"}'`,
      `  curl ${url}/v3/kv/range -d '{"key": "Zm9v"}'`,
    );
  }
  if (isLogShort) lines.push("Only warnings and errors are shown. For the full log, pass --log-level info.");
  return `${[...lines, "Stop with Ctrl-C.", ""].join("\n")}\n`;
}
