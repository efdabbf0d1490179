/**
 * Without a listener, SIGUSR1 opens Node's debugger, which needs no password. Log rotation sends
 * that signal, and etcd ignores it. Only the commands call this: a program's signals are its own.
 */
export function ignoreDebuggerSignal(): void {
  process.on("SIGUSR1", () => undefined);
}
