/** Converts V8's CPU and heap profiles to pprof profiles. */
import { readFile } from "node:fs/promises";
import type { HeapProfiler, Profiler } from "node:inspector";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import type { Frame, Profile, ProfiledFunction, Sample } from "./pprof.ts";

/** When something was recorded, in milliseconds. */
export interface Span {
  /** Since the Unix epoch. */
  readonly beganMs: number;
  readonly durationMs: number;
}

type CallFrame = Profiler.ProfileNode["callFrame"];

/** Idle time is not CPU time. */
const IDLE = "(idle)";
/** Modules of the runtime stay recognisable. */
const RUNTIME = "node:";
/** What bundlers write above each module: its path. */
const MODULE_MARK = /^\/\/ (?:\S*\/)?([\w.-]+\.[cm]?[jt]s)$/;

/** Maps a line of a bundle to its source module. */
class Modules {
  readonly #byFile = new Map<string, readonly { readonly line: number; readonly name: string }[]>();

  /** Reads all files that `callFrames` name. */
  static async of(callFrames: Iterable<CallFrame>): Promise<Modules> {
    const modules = new Modules();
    for (const { url } of callFrames) {
      const file = fileOf(url);
      if (file === url || modules.#byFile.has(file)) continue;
      // If the file is gone, its own name is used.
      const text = await readFile(file, "utf8").catch(() => "");
      const marks = text.split("\n").flatMap((content, at) => {
        const name = content.startsWith("//") ? MODULE_MARK.exec(content)?.[1] : undefined;
        return name === undefined ? [] : [{ line: at + 1, name }];
      });
      modules.#byFile.set(file, marks.reverse());
    }
    return modules;
  }

  nameOf(file: string, line: number): string {
    if (file.startsWith(RUNTIME)) return `${RUNTIME}${basename(file.slice(RUNTIME.length))}`;
    return this.#byFile.get(file)?.find((mark) => mark.line < line)?.name ?? basename(file);
  }
}

function fileOf(url: string): string {
  return url.startsWith("file://") ? fileURLToPath(url) : url;
}

/**
 * Names functions `module.function`, like Go's `package.function`. Profile viewers merge functions
 * with the same name, and many are called `close`.
 */
function functionOf({ functionName, url, lineNumber }: CallFrame, modules: Modules): ProfiledFunction {
  const line = lineNumber + 1;
  const file = fileOf(url);
  if (file === "") return { name: functionName === "" ? "(native code)" : functionName, systemName: functionName, file, line };
  const name = functionName === "" ? `anonymous:${line}` : functionName;
  return { name: `${modules.nameOf(file, line).replace(/\.[cm]?[jt]s$/, "")}.${name}`, systemName: functionName, file, line };
}

/**
 * Sample counts and CPU nanoseconds by stack. The innermost frame has its exact line, and the
 * others have their function's first line.
 */
export async function cpuProfile(recorded: Profiler.Profile, intervalUs: number, { beganMs, durationMs }: Span): Promise<Profile> {
  const { nodes, samples: ids = [], timeDeltas = [], startTime, endTime } = recorded;
  const microseconds = new Map<number, number>();
  // A sample stands for the time until the next one.
  let until = endTime - startTime - timeDeltas.reduce((sum, delta) => sum + delta, 0);
  for (let at = ids.length - 1; at >= 0; at -= 1) {
    const id = ids[at] as number;
    microseconds.set(id, (microseconds.get(id) ?? 0) + Math.max(until, 0));
    until = timeDeltas[at] ?? 0;
  }
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const modules = await Modules.of(nodes.map(({ callFrame }) => callFrame));
  const frames = new Map(nodes.map(({ id, callFrame }) => [id, frameOf(callFrame, modules)]));
  const parents = new Map<number, number>();
  for (const { id, children = [] } of nodes) for (const child of children) parents.set(child, id);
  const root = nodes[0]?.id;

  const samples: Sample[] = [];
  for (const [id, spent] of microseconds) {
    const node = byId.get(id);
    const innermost = frames.get(id);
    if (node === undefined || innermost === undefined || id === root || node.callFrame.functionName === IDLE) continue;
    const callers: Frame[] = [];
    for (let caller = parents.get(id); caller !== undefined && caller !== root; caller = parents.get(caller)) {
      callers.push(frames.get(caller) as Frame);
    }
    const hits = Math.max(node.hitCount ?? 0, 1);
    const add = (line: number, ticks: number): void => {
      samples.push({ stack: [{ ...innermost, line }, ...callers], values: [ticks, Math.round((spent * 1000 * ticks) / hits)] });
    };
    let rest = hits;
    for (const { line, ticks } of node.positionTicks ?? []) {
      add(line, ticks);
      rest -= ticks;
    }
    if (rest > 0) add(innermost.line, rest);
  }
  const cpu = { type: "cpu", unit: "nanoseconds" };
  return {
    types: [{ type: "samples", unit: "count" }, cpu],
    samples,
    period: intervalUs * 1000,
    periodType: cpu,
    beganMs,
    durationMs,
    comments: ["JavaScript's main thread; threads for passwords, files and compression are not in it"],
  };
}

function frameOf(callFrame: CallFrame, modules: Modules): Frame {
  const called = functionOf(callFrame, modules);
  return { function: called, line: called.line };
}

/** Bytes by the stack that allocated them. `type`: "inuse_space" or "alloc_space". */
export async function heapProfile(
  recorded: HeapProfiler.SamplingHeapProfile,
  type: string,
  intervalBytes: number,
  { beganMs, durationMs }: Span,
): Promise<Profile> {
  const modules = await Modules.of(callFramesOf(recorded.head));
  const samples: Sample[] = [];
  // Without recursion: stacks may be deep.
  const waiting: { readonly node: HeapProfiler.SamplingHeapProfileNode; readonly callers: readonly Frame[] }[] = [
    { node: recorded.head, callers: [] },
  ];
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const { node, callers } = next;
    const stack = node === recorded.head ? callers : [frameOf(node.callFrame, modules), ...callers];
    if (node.selfSize > 0) samples.push({ stack, values: [Math.round(node.selfSize)] });
    for (const child of node.children) waiting.push({ node: child, callers: stack });
  }
  const space = { type, unit: "bytes" };
  return {
    types: [space],
    samples,
    period: intervalBytes,
    periodType: { type: "space", unit: "bytes" },
    beganMs,
    durationMs,
    comments: [],
  };
}

function* callFramesOf(head: HeapProfiler.SamplingHeapProfileNode): Generator<CallFrame> {
  const waiting = [head];
  for (let node = waiting.pop(); node !== undefined; node = waiting.pop()) {
    yield node.callFrame;
    for (const child of node.children) waiting.push(child);
  }
}

/** Turns named amounts into samples, each with its own pseudo-function. */
export function namedSamples(amounts: Iterable<readonly [name: string, value: number]>): Sample[] {
  return Array.from(amounts, ([name, value]) => ({
    stack: [{ function: { name, systemName: name, file: "", line: 0 }, line: 0 }],
    values: [value],
  }));
}
