/** `doctor`: checks a cluster and says what to do about each problem. */
import { type Command, ExitError } from "../../cobra/command.ts";
import type { ToolIo } from "../../cobra/tool-io.ts";
import { Status, withCtl } from "../context.ts";
import type { DirectoryUse } from "../data-dir.ts";

/** The convention of Nagios plugins. */
const EXIT_STATUS = { healthy: 0, warning: 1, critical: 2, unknown: 3 } as const;
/** A replica that starts without a quorum never becomes ready. */
const DIRECTORY_USE: DirectoryUse = { need: "listening", status: EXIT_STATUS.unknown };

export const doctor: Command<ToolIo> = {
  use: "doctor",
  short: "Checks the health of the cluster and prints what to do",
  long: `Checks the health of the cluster and prints what to do.

It checks failure tolerance, lag, fsync latency, the quota and its forecast, memory, certificates,
versions and the continuous backup, and lists the busiest key prefixes and clients. It changes
nothing. One reachable endpoint is enough. Use -w json for scripts.

The exit status is 0 if the cluster is healthy, 1 if it is degraded, 2 if requests fail, and 3 if
the cluster could not be checked.`,
  checkArgs: (args, path) => (args.length === 0 ? undefined : `unknown command ${JSON.stringify(args[0])} for "${path}"`),
  run: (call) =>
    withCtl(
      call,
      async (ctl) => {
        const { printer } = ctl;
        if (printer.format === "fields" || printer.format === "protobuf")
          throw new ExitError(Status.badFeature, `${printer.format} not supported as output format`);
        const [{ survey }, { jsonOf }, { linesOf }] = await Promise.all([import("./survey.ts"), import("./json.ts"), import("./text.ts")]);
        const result = await survey(ctl);
        printer.show({ simple: () => linesOf(result), table: () => `${linesOf(result).join("\n")}\n`, json: () => jsonOf(result) });
        if (result.health !== "healthy") throw new ExitError(EXIT_STATUS[result.health]);
      },
      DIRECTORY_USE,
    ),
};
