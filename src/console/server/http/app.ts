/** The handlers for the files and API calls under `/console/`. Loaded on the first request. */
import { ConsoleWrites } from "./audit-log.ts";
import { ConsoleCalls } from "./calls.ts";
import { CallDispatcher } from "./dispatcher.ts";
import { ConsoleFiles } from "./files.ts";
import type { ConsoleParts } from "./gate.ts";

export class ConsoleApp {
  readonly files: ConsoleFiles;
  readonly calls: ConsoleCalls;

  constructor(parts: ConsoleParts) {
    this.files = new ConsoleFiles(parts.files);
    const writes = new ConsoleWrites(parts);
    const dispatcher = new CallDispatcher(parts, writes);
    this.calls = new ConsoleCalls(parts, dispatcher, writes);
  }
}
