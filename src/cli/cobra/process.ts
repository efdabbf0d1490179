/** Runs a tool as the current process. */
import { sourceStack } from "../../base/system/source-stack.ts";
import { runTool, type Tool } from "./command.ts";
import { processIo, type ToolIo, warnAboutReplacedBytes } from "./tool-io.ts";

/** Runs the process's own arguments and ends it with the status. */
export async function runProcess(tool: Tool<ToolIo>): Promise<never> {
  const io = processIo();
  const words = process.argv.slice(2);
  warnAboutReplacedBytes(words.join(" "), "an argument");
  let status: number;
  try {
    status = await runTool(tool, words, io, io);
  } catch (error) {
    io.stderr(`Error: ${error instanceof Error ? sourceStack(error.stack ?? error.message) : String(error)}\n`);
    status = 1;
  }
  process.exitCode = status;
  await io.flush();
  process.exit();
}
