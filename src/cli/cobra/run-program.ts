/** Runs another program with the tool's streams. */
import { type ChildProcess, spawn } from "node:child_process";
import { addAbortListener, once } from "node:events";
import { constants } from "node:os";
import { isatty } from "node:tty";
import { ProcessTree } from "./process-tree.ts";

type Variables = Readonly<Record<string, string>>;

/** The signals that would end this process, except those that report a fault of its own. */
const FATAL_SIGNALS = [
  "SIGTERM",
  "SIGHUP",
  "SIGINT",
  "SIGQUIT",
  "SIGBREAK",
  "SIGUSR2",
  "SIGALRM",
  "SIGVTALRM",
  "SIGXCPU",
  "SIGIO",
  "SIGPWR",
] as const;
/** A terminal sends these to the program too, and one such as `psql` continues after them. */
const KEYBOARD_SIGNALS: ReadonlySet<string> = new Set(["SIGINT", "SIGQUIT", "SIGBREAK"]);

/** See `ToolIo.runProgram`. */
export async function runProgram(words: readonly string[], variables: Variables, signal?: AbortSignal): Promise<number> {
  return await (signal === undefined ? statusOf(start(words, variables)) : supervise(words, variables, signal));
}

/** Invariant: no signal or exit that this process can handle leaves the program running. */
async function supervise(words: readonly string[], variables: Variables, signal: AbortSignal): Promise<number> {
  using listeners = new DisposableStack();
  const listen = (event: string, listener: () => void): void => {
    process.on(event, listener);
    listeners.defer(() => process.off(event, listener));
  };
  const hasTerminal = [0, 1, 2].some(isatty);
  let wasSignaled = false;
  let terminating: Promise<void> | undefined;
  const terminate = (isUrgent: boolean): void => {
    if (isUrgent) tree.startGracePeriod();
    terminating ??= tree.terminate();
  };
  // Before the program starts, so that no signal finds it unguarded.
  for (const name of FATAL_SIGNALS.filter((one) => one in constants.signals)) {
    listen(name, () => {
      wasSignaled = true;
      // While the caller's protection lasts, only a second signal limits the program's cleanup.
      if (!(hasTerminal && KEYBOARD_SIGNALS.has(name))) terminate(terminating !== undefined);
    });
  }
  const child = start(words, variables);
  const tree = new ProcessTree(child, variables);
  // After a failed write or an uncaught error, the event loop no longer runs for a grace period.
  listen("exit", () => tree.kill());
  listeners.use(addAbortListener(signal, () => terminate(true)));
  const status = await statusOf(child);
  // A program that ends by itself may leave a daemon on purpose. An interrupted one leaves its
  // steps.
  if (terminating === undefined && (wasSignaled || child.signalCode !== null)) terminate(true);
  await terminating;
  return status;
}

function start([program = "", ...args]: readonly string[], variables: Variables): ChildProcess {
  return spawn(program, args, { stdio: "inherit", env: { ...process.env, ...variables } });
}

async function statusOf(child: ChildProcess): Promise<number> {
  const [status, cause] = (await once(child, "exit")) as [number, null] | [null, NodeJS.Signals];
  // As in a shell, death by a signal is 128 plus its number.
  return status ?? 128 + constants.signals[cause];
}
