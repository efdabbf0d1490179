/** `holdfast gateway` and `holdfast grpc-proxy`, put together. */
import { type Command, runTool, type Tool } from "../cobra/command.ts";
import { completionCommand } from "../cobra/completion.ts";
import type { Exit, ProcessIo } from "../run.ts";
import type { ProxyContext } from "./context.ts";
import { gateway } from "./gateway-command.ts";
import { grpcProxy } from "./grpc-proxy-command.ts";

const NAME = "holdfast";

const commands: readonly Command<ProxyContext>[] = [gateway, grpcProxy];

const tool: Tool<ProxyContext> = {
  use: NAME,
  short: "Proxies in front of a cluster",
  commands: [...commands, completionCommand(NAME, commands)],
  repeatsErrors: true,
};

/** Runs until the proxy has ended. */
export async function runProxy(words: readonly string[], io: ProcessIo): Promise<Exit> {
  const stdout = (data: string | Uint8Array): void => io.stdout(typeof data === "string" ? data : Buffer.from(data).toString("utf8"));
  const context: ProxyContext = { io, words, stdout };
  const status = await runTool(tool, words, context, { stdout, stderr: (text) => io.stderr(text) });
  return context.ending ?? { status };
}
