/** Starts a server for one measurement, and removes it afterwards, also after a signal. */
import { rmSync } from "node:fs";
import { constants } from "node:os";
import { inspect } from "node:util";
import { freePorts } from "../../support/free-ports.ts";
import type { ServerKind } from "../../support/server-process.ts";
import type { Scenario } from "./scenario.ts";
import { Server } from "./server.ts";

/** Only a server that hangs should reach it. */
const DEADLINE_MS = 3_600_000;

let current: Server | undefined;
// An earlier handler, in server-process.ts, has killed the members.
process.on("exit", () => {
  if (current !== undefined) rmSync(current.directory, { recursive: true, force: true, maxRetries: 10 });
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => process.exit(128 + constants.signals[signal]));

/** If `measure` fails, prints the error, sets the exit status and returns false. */
export async function withServer(
  kind: ServerKind,
  { members = 1, secure }: Pick<Scenario, "members" | "secure">,
  measure: (server: Server) => Promise<void>,
): Promise<boolean> {
  const server = new Server(kind, members, await freePorts(6), secure);
  current = server;
  const deadline = setTimeout(() => {
    console.log(`  ${kind.name}: not finished after ${DEADLINE_MS / 60_000} minutes; killing the server`);
    for (const member of server.list) void server.kill(member);
  }, DEADLINE_MS);
  try {
    await server.startAll();
    await measure(server);
    return true;
  } catch (error) {
    process.exitCode = 1;
    console.log(`  ${kind.name}: FAILED: ${inspect(error)}\nThe end of the server's log:\n${server.first.process?.output().slice(-2000)}`);
    return false;
  } finally {
    clearTimeout(deadline);
    await server.close();
    current = undefined;
  }
}
