/**
 * `/debug/pprof/`: the paths, parameters and errors of Go's `net/http/pprof`, so that `go tool
 * pprof` finds what it expects.
 */

import type { FastifyReply } from "fastify";
import type { Clock } from "../../base/clock.ts";
import { shownWords } from "../../base/text/redaction.ts";
import { Connection } from "../http/connections.ts";
import { NO_SNIFF, sendError } from "../http/replies.ts";
import { PLAIN_TEXT } from "../http/responses.ts";
import { type Profile, profileFile, profileText } from "./pprof.ts";
import { Recorder, RecorderBusyError } from "./recorder.ts";
import { namedSamples } from "./v8-profiles.ts";

/** The default duration of a CPU profile, in seconds. */
const CPU_SECONDS = 30;
/** The default duration of a heap profile. It is short because callers do not expect to wait. */
const HEAP_SECONDS = 2;
const SECONDS_MAX = 600;

const TEXT = { "content-type": PLAIN_TEXT, ...NO_SNIFF };
const HTML = { "content-type": "text/html; charset=utf-8", ...NO_SNIFF };
/** Makes `go tool pprof` show the text of an error to its user. */
const FROM_PPROF = { "x-go-pprof": "1" };

/** The available profiles. `count` gives the number shown on the index page. */
const PAGES: Readonly<Record<string, { readonly is: string; readonly count?: () => number }>> = {
  allocs: { is: `What is allocated while the profile is taken (seconds=N, otherwise ${HEAP_SECONDS}), whether or not it is still in use` },
  block: { is: "Always empty: nothing blocks on locks here" },
  cmdline: { is: "The command line of this process" },
  goroutine: {
    is: "What keeps the event loop alive: sockets, timers and requests by kind",
    count: () => process.getActiveResourcesInfo().length,
  },
  heap: {
    is: `What is allocated while the profile is taken and still in use at its end (seconds=N); without seconds also the sum of what was there before`,
  },
  mutex: { is: "Always empty: there are no locks" },
  profile: { is: `CPU time of the main thread for seconds=N, default ${CPU_SECONDS}` },
  symbol: { is: "Always empty: profiles already include function names" },
  threadcreate: { is: "Always empty: Node does not report thread creation" },
  trace: { is: "Not available: execution traces exist only in Go" },
};

/** A request with invalid parameters. */
class BadRequestError extends Error {}

export class ProfilePages {
  readonly #clock: Clock;
  readonly #recorder: Recorder;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#recorder = new Recorder(clock);
  }

  /**
   * Serves `page`, the part of the path after `/debug/pprof/`. Recording stops if the client
   * disconnects.
   */
  async serve(page: string, query: URLSearchParams, reply: FastifyReply): Promise<FastifyReply> {
    if (page === "") return reply.headers(HTML).send(indexPage());
    if (page === "cmdline") return reply.headers(TEXT).send(shownWords(process.argv).join("\0"));
    if (page === "symbol") return reply.headers(TEXT).send("num_symbols: 0\n");
    if (page === "trace")
      return fail(reply, 501, "Could not enable tracing: execution traces exist only in Go; take a CPU profile instead");
    if (!Object.hasOwn(PAGES, page)) return fail(reply, 404, "Unknown profile");

    const gone = new AbortController();
    Connection.ofRequest(reply.request.raw).running({ disconnected: () => gone.abort() });
    try {
      const profile = await this.#take(page, query, gone.signal);
      // As in Go, CPU profiles have no text format.
      if (page !== "profile" && isOn(query.get("debug"))) return reply.headers(TEXT).send(profileText(page, profile));
      const file = page !== "profile" && query.has("seconds") ? `${page}-delta` : page;
      const content = await profileFile(profile);
      reply.header("content-disposition", `attachment; filename="${file}"`);
      return reply.type("application/octet-stream").headers(NO_SNIFF).send(content);
    } catch (error) {
      if (gone.signal.aborted) {
        reply.raw.destroy();
        return reply;
      }
      if (error instanceof BadRequestError) return fail(reply, 400, error.message);
      if (error instanceof RecorderBusyError) return fail(reply, 500, `Could not enable ${page} profiling: ${error.message}`);
      throw error;
    }
  }

  #take(page: string, query: URLSearchParams, signal: AbortSignal): Promise<Profile> | Profile {
    if (page === "profile") return this.#recorder.cpu(cpuSeconds(query.get("seconds")), signal);
    const seconds = deltaSeconds(query);
    if (page === "allocs") return this.#recorder.heap("alloc_space", seconds ?? HEAP_SECONDS, signal);
    if (page === "heap") return this.#heap(seconds, signal);
    const beganMs = this.#clock.wallMs();
    const type = { type: page, unit: "count" };
    const samples = page === "goroutine" ? namedSamples(countsOf(process.getActiveResourcesInfo())) : [];
    return { types: [type], samples, period: 1, periodType: type, beganMs, durationMs: 0, comments: [PAGES[page]?.is ?? ""] };
  }

  async #heap(seconds: number | undefined, signal: AbortSignal): Promise<Profile> {
    const profile = await this.#recorder.heap("inuse_space", seconds ?? HEAP_SECONDS, signal);
    if (seconds !== undefined) return profile;
    // V8 has no record of allocations made before sampling started, so add their total.
    const recorded = profile.samples.reduce((sum, { values }) => sum + (values[0] ?? 0), 0);
    const { heapUsed, external, arrayBuffers } = process.memoryUsage();
    const before = namedSamples([
      ["(heap, allocated before the profile)", Math.max(heapUsed - recorded, 0)],
      ["(array buffers)", arrayBuffers],
      ["(other memory outside of the heap)", Math.max(external - arrayBuffers, 0)],
    ]);
    return { ...profile, samples: [...profile.samples, ...before] };
  }
}

function fail(reply: FastifyReply, status: number, text: string): FastifyReply {
  return sendError(reply.headers(FROM_PPROF), status, text);
}

/** As in Go, an invalid duration means the default. */
function cpuSeconds(text: string | null): number {
  const seconds = /^\+?\d+$/.test(text ?? "") ? Number(text) : 0;
  return bounded(seconds === 0 ? CPU_SECONDS : seconds);
}

function deltaSeconds(query: URLSearchParams): number | undefined {
  const text = query.get("seconds");
  if (text === null || text === "") return undefined;
  if (!/^\+?\d+$/.test(text) || Number(text) === 0) throw new BadRequestError('invalid value for "seconds" - must be a positive integer');
  if (isOn(query.get("debug"))) throw new BadRequestError("seconds and debug params are incompatible");
  return bounded(Number(text));
}

function bounded(seconds: number): number {
  if (seconds > SECONDS_MAX) throw new BadRequestError(`a profile takes at most ${SECONDS_MAX} seconds`);
  return seconds;
}

function isOn(text: string | null): boolean {
  return /^[+-]?\d+$/.test(text ?? "") && Number(text) !== 0;
}

function countsOf(names: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}

function indexPage(): string {
  const rows = Object.entries(PAGES).map(
    ([name, { is, count }]) => `<tr><td>${count?.() ?? 0}</td><td><a href="${name}?debug=1">${name}</a></td><td>${is}</td></tr>`,
  );
  return `<!doctype html>
<html>
<head><title>/debug/pprof/</title></head>
<body>
<h1>/debug/pprof/</h1>
<p>For <code>go tool pprof</code>; with debug=1 as text.</p>
<table>
<tr><th>Count</th><th>Profile</th><th></th></tr>
${rows.join("\n")}
</table>
</body>
</html>
`;
}
