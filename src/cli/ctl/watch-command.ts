/** watch, also with programs to run for events, and interactively with several watches. */
import * as api from "../../api/index.ts";
import type { RawWatch } from "../../client/watches/raw-watch.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import { FlagError, FlagSet, type FlagSpec } from "../cobra/flags.ts";
import { quoted } from "../cobra/go-format.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import type { Client } from "./client.ts";
import { badArguments, type Ctl, Status, withClient } from "./context.ts";
import { GrpcError, inEtcdctlWords } from "./grpc-error.ts";
import { type KeyRange, keyOf, prefixRange } from "./key-ranges.ts";
import { showWatch } from "./kv-answers.ts";
import { counter } from "./kv-requests.ts";
import { splitWords } from "./quoted-text.ts";

const KEY_VARIABLE = "ETCDCTL_WATCH_KEY";
const END_VARIABLE = "ETCDCTL_WATCH_RANGE_END";
/** As in etcdctl, a watch ends without a leader. This delay lets it outlast an election. */
const LEADERLESS_MS_MAX = 3000;

/** Flags that each line of the interactive mode may have, too. */
const LINE_FLAGS: readonly FlagSpec[] = [
  { name: "prefix", kind: "bool", help: "Watch on a prefix if prefix is set" },
  { name: "rev", kind: "int", help: "Revision to start watching" },
  { name: "prev-kv", kind: "bool", help: "get the previous key-value pair before the event happens" },
];
const PROGRESS_FLAG: FlagSpec = { name: "progress-notify", kind: "bool", help: "get periodic watch progress notification from server" };

export const watch: Command<ToolIo> = {
  use: "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
  short: "Watches events stream on keys or prefixes",
  flags: [{ name: "interactive", short: "i", kind: "bool", help: "Interactive mode" }, PROGRESS_FLAG, ...LINE_FLAGS],
  run: async (call) => {
    const { flags, args, dash } = call;
    if (flags.bool("interactive")) {
      await withClient(call, (client, ctl) => interactive(client, ctl));
      return;
    }
    const wanted = wantedOf(args, dash, flags, call.context);
    await withClient(call, async (client, ctl) => {
      await follow(open(client, wanted, ctl), wanted.program, ctl);
      throw new ExitError(Status.interrupted, "watch is canceled by the server");
    });
  },
};

/** Keys that exclude each other: the end of the command, but not of an interactive session. */
class KeyRangeError extends ExitError {
  constructor(message: string) {
    super(Status.badArguments, message);
  }
}

interface Wanted {
  readonly range: KeyRange;
  readonly startRevision: number;
  readonly prevKv: boolean;
  readonly program: readonly string[];
}

function wantedOf(args: readonly string[], dash: number, flags: FlagSet, io: ToolIo): Wanted {
  const keys = [...(dash < 0 ? args : args.slice(0, dash))];
  const program = dash < 0 ? [] : args.slice(dash);
  const variableKey = io.environment[KEY_VARIABLE] ?? "";
  const variableEnd = io.environment[END_VARIABLE] ?? "";
  if (variableKey === "" && variableEnd !== "")
    throw badArguments(`${KEY_VARIABLE} is empty but got ${END_VARIABLE}=${JSON.stringify(variableEnd)}`);
  if (variableKey !== "" && keys.length > 0) throw badArguments("bad number of arguments (found conflicting environment key)");
  if (dash >= 0 && program.length === 0) throw badArguments("bad number of arguments (found separator --, but no commands)");
  if (variableKey !== "") keys.push(variableKey, ...(variableEnd === "" ? [] : [variableEnd]));
  const [key, end] = keys;
  if (key === undefined) throw badArguments("bad number of arguments");
  const prefix = flags.bool("prefix");
  if (prefix && end !== undefined) throw new KeyRangeError("`range_end` and `--prefix` are mutually exclusive");
  return {
    range: prefix ? prefixRange(keyOf(key)) : { key: keyOf(key), rangeEnd: keyOf(end ?? "") },
    startRevision: counter(flags.integer("rev")),
    prevKv: flags.bool("prev-kv"),
    program,
  };
}

function open(client: Client, { range, startRevision, prevKv }: Wanted, { flags }: Ctl): RawWatch {
  const progressNotify = flags.bool("progress-notify");
  return client.watch(range, { startRevision, previous: prevKv, progressNotify, leaderlessMsMax: LEADERLESS_MS_MAX });
}

/** Prints the responses until the watch ends. @throws ExitError if the program fails */
async function follow(watching: RawWatch, program: readonly string[], { io, printer }: Ctl): Promise<void> {
  try {
    for await (const { header, events, revision } of watching) {
      const response = api.WatchResponse.create({ header, events: [...events] });
      if (events.length === 0) io.stdout(`progress notify: ${revision}\n`);
      showWatch(printer, response);
      // A slow reader pauses the watch, and the program's output follows the event's.
      await io.flush();
      if (program.length === 0) continue;
      for (const event of events) await runFor(event, response, program, io);
    }
  } catch (failure) {
    const error = inEtcdctlWords(failure);
    if (!(error instanceof GrpcError)) throw error;
    const { cancellation } = watching;
    io.stderr(`watch was canceled (${cancellation?.cancelReason || error.message})\n`);
    // etcdctl prints the member's response only if the watch had been created before.
    showWatch(printer, cancellation?.created === false ? cancellation : api.WatchResponse.create({ canceled: true }));
  }
}

/** Runs the program for one event. Its failure ends everything. */
async function runFor(event: api.Event, response: api.WatchResponse, program: readonly string[], io: ToolIo): Promise<void> {
  const fail = (why: string): ExitError => {
    io.stderr(`command [${program.map((word) => quoted(word)).join(" ")}] error (${why})\n`);
    return new ExitError(Status.error);
  };
  let status: number;
  try {
    status = await io.runProgram(program, {
      ETCD_WATCH_REVISION: String(response.header?.revision ?? 0),
      ETCD_WATCH_EVENT_TYPE: event.type === api.EventType.DELETE ? '"DELETE"' : '"PUT"',
      ETCD_WATCH_KEY: quoted(event.kv?.key ?? ""),
      ETCD_WATCH_VALUE: quoted(event.kv?.value ?? ""),
    });
  } catch (error) {
    throw fail((error as Error).message);
  }
  if (status !== 0) throw fail(`exit status ${status}`);
}

/** Ends only by an error: the end of the input, an invalid line, or the failure of a program. */
function interactive(client: Client, ctl: Ctl): Promise<never> {
  return new Promise((_, reject) => readLines(client, ctl, reject).catch(reject));
}

async function readLines(client: Client, ctl: Ctl, onFailure: (error: unknown) => void): Promise<never> {
  const { io } = ctl;
  const watches = new Set<RawWatch>();
  for (;;) {
    const line = await io.stdin.readLine();
    if (line === undefined) throw new ExitError(Status.invalidInput, "error reading watch request line: EOF");
    const words = splitWords(line);
    const [command, ...rest] = words;
    if (command === undefined) {
      io.stderr(`Invalid command: ${line.trim()} (watch and progress supported)\n`);
    } else if (command === "progress") {
      for (const watching of watches) watching.requestProgress();
    } else if (command !== "watch") {
      io.stderr(`Invalid command ${line} (only support watch)\n`);
    } else if (rest.length === 0 && (io.environment[KEY_VARIABLE] ?? "") === "") {
      io.stderr(`Invalid command ${line} (command type or key is not provided)\n`);
    } else {
      try {
        const wanted = lineWanted(rest, io);
        const watching = open(client, wanted, ctl);
        watches.add(watching);
        follow(watching, wanted.program, ctl).then(() => watches.delete(watching), onFailure);
        // A progress request applies only to watches that exist. `follow` reports a rejection.
        await Promise.allSettled([watching.ready]);
      } catch (error) {
        if (!(error instanceof KeyRangeError)) throw error;
        io.stderr(`Invalid command ${line} (${error.message})\n`);
      }
    }
  }
}

function lineWanted(words: readonly string[], io: ToolIo): Wanted {
  const flags = new FlagSet(LINE_FLAGS);
  try {
    const { words: args, dash } = flags.parse(words);
    return wantedOf(args, dash, flags, io);
  } catch (error) {
    throw error instanceof FlagError ? badArguments(error.message) : error;
  }
}
