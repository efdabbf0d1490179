/** Stands in for the function with which tests run `holdfastctl` and `holdfastutl` in-process. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { ToolIo } from "../../../src/cli/cobra/tool-io.ts";

/** Runs the build's command in `script` as a process, and resolves to its exit status. */
export async function runTool(script: string, words: readonly string[], io: ToolIo): Promise<number> {
  // In-process, the AWS SDK reads these from the test's own environment.
  const inherited = Object.entries(process.env).filter(([name]) => /^PATH$|^AWS_|_PROXY$/i.test(name));
  const env = { ...Object.fromEntries(inherited), AWS_EC2_METADATA_DISABLED: "true", ...io.environment };
  const child = spawn(process.execPath, [script, ...words], { env });
  const stopForwarding = io.onSignal((signal) => child.kill(signal));
  child.stdout.on("data", io.stdout);
  child.stderr.setEncoding("utf8").on("data", io.stderr);
  // A command may exit without reading its input.
  child.stdin.on("error", () => undefined);
  if (words.includes("restore-prefix")) {
    // Its tests write to the store between the prompt and the reply.
    const reply = async (output: Buffer | string): Promise<void> => {
      if (output.includes("[y/N]")) child.stdin.end(await io.stdin.readLine());
    };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", reply);
  } else child.stdin.end(await io.stdin.readAll());
  const [status] = await once(child, "close");
  stopForwarding();
  return status ?? -1;
}
