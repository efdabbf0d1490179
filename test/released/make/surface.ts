/**
 * Writes down what can be used of the released package: what its code says of itself, and what it
 * answers.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Api from "../../../src/api/index.ts";
import type * as Ctl from "../../../src/cli/ctl/tool.ts";
import type * as Gateway from "../../../src/cli/proxy/gateway-command.ts";
import type * as GrpcProxy from "../../../src/cli/proxy/grpc-proxy-command.ts";
import type * as Utl from "../../../src/cli/utl/tool.ts";
import type * as Holdfast from "../../../src/index.ts";
import type { Release } from "../releases.ts";
import { callEach, PEER_STEPS, play, STEPS, SURFACE_CONFIG } from "../surface/calls.ts";
import type { ReleasedCalls, ReleasedTools } from "../surface/released.ts";
import { commandsOf } from "../surface/tool-commands.ts";
import { ENTRIES, makeDeclarations } from "./declarations.ts";
import { makeServerSettings } from "./server-settings.ts";

export async function makeSurface(release: Release, checkout: string): Promise<void> {
  const directory = new URL(`../surface/${release}/`, import.meta.url);
  mkdirSync(directory, { recursive: true });
  const write = (name: string, content: object): void => writeFileSync(new URL(`${name}.json`, directory), JSON.stringify(content));
  const module = <T extends object>(path: string): Promise<T> => import(pathToFileURL(join(checkout, path)).href) as Promise<T>;
  const types = await makeDeclarations(release, checkout, async (entry) => Object.keys(await module(`dist/${ENTRIES[entry]}.js`)));
  writeFileSync(new URL("types.ts", directory), types);
  write("settings", await makeServerSettings(checkout));
  const { ctlTool } = await module<typeof Ctl>("src/cli/ctl/tool.ts");
  const { utlTool } = await module<typeof Utl>("src/cli/utl/tool.ts");
  const { gateway } = await module<typeof Gateway>("src/cli/proxy/gateway-command.ts");
  const { grpcProxy } = await module<typeof GrpcProxy>("src/cli/proxy/grpc-proxy-command.ts");
  const holdfast = [...commandsOf(gateway, ["gateway"]), ...commandsOf(grpcProxy, ["grpc-proxy"])];
  write("tools", { holdfast, holdfastctl: commandsOf(ctlTool), holdfastutl: commandsOf(utlTool) } satisfies ReleasedTools);
  const { ALL_METHODS } = await module<typeof Api>("src/api/index.ts");
  write("calls", await makeCalls(await module<typeof Holdfast>("src/index.ts"), ALL_METHODS));
}

async function makeCalls(
  { startEtcd }: typeof Holdfast,
  methods: readonly { readonly path: string; readonly httpPaths: readonly string[] }[],
): Promise<ReleasedCalls> {
  const silent = methods.flatMap(({ httpPaths }) => httpPaths).filter((path) => !STEPS.some((step) => step.path === path));
  if (silent.length > 0) throw new Error(`nobody calls ${silent.join(" ")}`);
  const server = await startEtcd(SURFACE_CONFIG);
  await server.ready;
  const url = server.clientUrls[0] as string;
  const answers = await play(url, STEPS);
  const grpc = await callEach(
    url,
    methods.map(({ path }) => path),
  );
  const peerAnswers = await play(server.peerUrls[0] as string, PEER_STEPS);
  await server.close();
  return { answers, peerAnswers, methods: Object.keys(grpc).filter((path) => grpc[path] !== 12) };
}
