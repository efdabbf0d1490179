/** Runs the loads of `go-client documents`, which verifies every response. */
import { type GoRun, runGo } from "../../suites/foreign/go-program.ts";
import type { Options, Row } from "./options.ts";

export interface LoadResult {
  readonly documents: number;
  readonly seconds: number;
}

export class GoLoads implements Disposable {
  readonly #client: GoRun;
  #onLine: (line: string) => void = () => undefined;

  constructor(program: string, url: string, sizes: Options["sizes"], valuesFile: string) {
    const flags = Object.entries({ ...sizes, values: valuesFile, endpoints: new URL(url).host }).map(
      ([name, value]) => `-${name}=${value}`,
    );
    this.#client = runGo(program, ["documents", ...flags], (line) => this.#onLine(line));
  }

  /** Rejects if a request fails or a response is wrong. */
  async run(load: Row | "verify-backup"): Promise<LoadResult> {
    const printed = new Promise<string>((resolve) => {
      this.#onLine = resolve;
    });
    this.#client.send(load);
    const line = await Promise.race([printed, this.#client.ended.then(({ code, lines }) => `exit status ${code}, ${lines.at(-1)}`)]);
    const [name, documents, seconds] = line.split(" ");
    if (name !== load) throw new Error(`the Go client did not complete "${load}": ${line}`);
    return { documents: Number(documents), seconds: Number(seconds) };
  }

  [Symbol.dispose](): void {
    this.#client.kill();
  }
}
