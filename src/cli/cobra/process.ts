/** Runs a tool as the current process. */
import { sourceStack } from "../../base/system/source-stack.ts";
import { ignoreDebuggerSignal } from "../debugger-signal.ts";
import { ExitError, runTool, type Tool } from "./command.ts";
import { processIo, requireUtf8, type ToolIo } from "./tool-io.ts";

/** Runs the process's own arguments and ends it with the status. */
export async function runProcess(tool: Tool<ToolIo>): Promise<never> {
  ignoreDebuggerSignal();
  const io = processIo();
  const words = process.argv.slice(2);
  let status: number;
  try {
    requireUtf8(words.join(" "), "an argument");
    status = await runTool(tool, words, io, io);
  } catch (error) {
    const text = Error.isError(error) ? sourceStack(error.stack ?? error.message) : String(error);
    io.stderr(`Error: ${error instanceof ExitError ? error.message : text}\n`);
    status = error instanceof ExitError ? error.status : 1;
  }
  process.exitCode = status;
  await io.flush();
  process.exit();
}
