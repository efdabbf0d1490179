/** Runs `holdfastutl`'s commands, mostly as a waiting replica has printed them. */
import { parseArgs } from "node:util";
import { BucketError } from "../../../src/add-ons/continuous-backup/errors.ts";
import { initBackup, initDirectory } from "../../../src/add-ons/recovery/tools/init.ts";
import { offerBackup } from "../../../src/add-ons/recovery/tools/offer.ts";
import { promote } from "../../../src/add-ons/recovery/tools/promote.ts";
import { type RecoveryWish, recover } from "../../../src/add-ons/recovery/tools/recover.ts";
import { printedCommand } from "../../support/printed-command.ts";
import { DATA } from "../sim/machine.ts";
import type { Pod } from "./pod.ts";
import { type Container, Volume } from "./system/container.ts";
import type { World } from "./world.ts";

export type CommandName = "init" | "recover" | "backup promote";

export const QUIET = { onProgress: (): void => undefined, onWarning: (): void => undefined };
const FLAGS = { "data-dir": { type: "string" }, store: { type: "string" } } as const;

/** `init` before the first start: at the backup URL, or else on the pod's volume. */
export function init(world: World, pod: Pod, url: string | undefined): Promise<void> {
  if (url !== undefined) return onOwnMachine(world, () => initBackup({ url, ...QUIET }));
  return world.runTool(pod, (container) => initDirectory(DATA, container.dependencies()));
}

export function prints(pod: Pod, name: CommandName): boolean {
  return printedCommand(pod.describe(), name) !== undefined;
}

/** Waits until one of the pods prints the command, and runs it. */
export async function runPrinted(world: World, pods: readonly Pod[], name: CommandName): Promise<void> {
  await world.until(
    () => pods.some((pod) => prints(pod, name)),
    () => [`no replica prints holdfastutl ${name}`, ...pods.map((pod) => pod.describe())].join("\n  "),
  );
  const pod = world.dice.pick(pods.filter((one) => prints(one, name)));
  const words = printedCommand(pod.describe(), name) ?? [];
  world.trace("operator", `== holdfastutl ${words.join(" ")}`);
  world.count(`printed commands: ${name}`);
  const { values, positionals } = parseArgs({ args: words.slice(name.split(" ").length), options: FLAGS, allowPositionals: true });
  const [[url], { "data-dir": dataDirectory, store = "" }] = [positionals, values];
  if (name === "backup promote") return onOwnMachine(world, () => promote({ store }, { url: url ?? "", ...QUIET }));
  if (name === "init" && url !== undefined) return init(world, pod, url);
  if (dataDirectory !== DATA) throw new Error(`${pod.name} prints a command for another directory: ${words.join(" ")}`);
  if (name === "init") return pod.run((container) => initDirectory(dataDirectory, container.dependencies()));
  return recoverIn(world, pod, { kind: "newest" });
}

export function recoverIn(world: World, pod: Pod, from: RecoveryWish["from"]): Promise<void> {
  const onProgress = (text: string): void => world.trace(pod.name, `== recover: ${text}`);
  const confirm = async (lines: readonly string[]): Promise<boolean> => lines.map(onProgress).length > 0;
  const options = { dataDirectory: DATA, wish: { from, withoutBackup: false }, waitMs: 90_000, disk: pod.volume.disk, onProgress, confirm };
  return pod.run(({ clock, random }) => recover({ ...options, clock, random }));
}

export function recoverAtUrl(world: World, url: string): Promise<void> {
  world.count("recoveries ordered at the URL");
  return onOwnMachine(world, () => offerBackup({ url, ...QUIET, takesOver: false, confirm: async () => true }));
}

/** The operator repeats a command whose request to the bucket has failed. */
export function onOwnMachine(world: World, tool: (container: Container) => Promise<unknown>): Promise<void> {
  const attempt = (container: Container): Promise<unknown> =>
    tool(container).catch((error: unknown) => (error instanceof BucketError ? attempt(container) : Promise.reject(error)));
  return world.runTool({ name: "operator", address: "", volume: new Volume(), partition: 0 }, attempt);
}
