/**
 * What could be used of the released commit can still be used: settings in all three places,
 * commands of the tools with their flags, routes and methods. The lists come from that commit. Its
 * types are compared by the compiler, in surface/<commit>/types.ts.
 */
import { describe, expect, it } from "vitest";
import { runTool, type Tool } from "../../src/cli/cobra/command.ts";
import type { ToolIo } from "../../src/cli/cobra/tool-io.ts";
import { ctlTool } from "../../src/cli/ctl/tool.ts";
import { gateway } from "../../src/cli/proxy/gateway-command.ts";
import { grpcProxy } from "../../src/cli/proxy/grpc-proxy-command.ts";
import { runCli } from "../../src/cli/run.ts";
import { utlTool } from "../../src/cli/utl/tool.ts";
import { startEtcd } from "../../src/index.ts";
import { recordingIo } from "../modules/cli/ctl/support.ts";
import { type Answer, callEach, type Form, PEER_STEPS, play, STEPS, SURFACE_CONFIG } from "./surface/calls.ts";
import { calls, type ReleasedSetting, settings, tools } from "./surface/released.ts";
import { FILE, type Given, runServerCommand } from "./surface/server-command.ts";
import { commandsOf, typed } from "./surface/tool-commands.ts";

const UNIMPLEMENTED = 12;
/** The changelog lists each of them. */
const REMOVED_SETTINGS = ["backup-restore", "backup-adopt"];

describe("the server's settings of the newest release", () => {
  const { settings: all, formerFlags } = settings();
  // The changelog's step for a setting that needed `--backup-restore auto` is to remove that.
  const released: ReleasedSetting[] = JSON.parse(
    JSON.stringify(all.filter(({ flag }) => !REMOVED_SETTINGS.includes(flag))).replace(
      /"--backup-restore=auto",|\\"backup-restore\\":\\"auto\\",/g,
      "",
    ),
  );
  /** What a member is started with, under the setting's own name; or what was said instead. */
  const taken = async ({ flag, key }: ReleasedSetting, given: Given): Promise<unknown> => {
    const { config, said } = await runServerCommand(runCli, given);
    return config === undefined ? `${flag} is refused: ${said}` : config[key];
  };

  it("are taken as flags, variables and in a file", async () => {
    expect(released.length).toBeGreaterThan(100);
    for (const setting of released) {
      const { flag, value, words, file } = setting;
      expect([flag, await taken(setting, { words })]).toEqual([flag, value]);
      const variables = words.map((word) => {
        const [, name = "", text = ""] = /^--([^=]+)=(.*)$/s.exec(word) ?? [];
        return [`ETCD_${name.toUpperCase().replaceAll("-", "_")}`, text] as const;
      });
      // An empty one counts as none.
      if (variables.every(([, text]) => text !== "")) {
        expect([flag, await taken(setting, { environment: Object.fromEntries(variables) })]).toEqual([flag, value]);
      }
      if (file !== undefined) {
        expect([flag, await taken(setting, { file: file.text, words: ["--config-file", FILE] })]).toEqual([flag, file.value]);
      }
    }
  });

  it("have the same defaults, except those that the changelog lists", async () => {
    const { said } = await runServerCommand(runCli, { words: ["--help"] });
    const defaults = Object.fromEntries([...said.matchAll(/^ {2}--(\S+) '(.*)'$/gm)].map(([, flag, text]) => [flag, text]));
    const before = Object.fromEntries(released.map(({ flag, shownDefault }) => [flag, shownDefault]));
    expect(defaults).toMatchObject({ ...before, threads: "0" });
  });

  it("are accepted under their old names", async () => {
    const refused: string[] = [];
    for (const word of formerFlags) {
      if ((await runServerCommand(runCli, { words: [word] })).config === undefined) refused.push(word);
    }
    expect(refused).toEqual([]);
  });
});

describe("the tools of the newest release", () => {
  const each: readonly ["holdfastctl" | "holdfastutl", Tool<ToolIo>][] = [
    ["holdfastctl", ctlTool],
    ["holdfastutl", utlTool],
  ];

  it.each(each)("%s has its commands, and they take their flags", async (name, tool) => {
    const released = tools()[name];
    const present = new Map(commandsOf(tool).map(({ names, flags }) => [names.join(" "), flags]));
    const everywhere = released[0]?.flags ?? [];
    expect(released.length).toBeGreaterThan(10);
    for (const { names, flags } of released) {
      expect([names, present.get(names.join(" "))]).toEqual([
        names,
        expect.arrayContaining(flags.map((flag) => expect.objectContaining(flag))),
      ]);
      // Help is shown when all that stands before it has been understood.
      const { io, stdout, stderr } = recordingIo();
      const status = await runTool(tool, [...names, ...[...everywhere, ...flags].flatMap(typed), "--help"], io, io);
      expect({ names, status, stderr: stderr() }).toEqual({ names, status: 0, stderr: "" });
      expect(stdout().toString("utf8")).toContain(`${[name, ...names].join(" ")} `);
    }
  });
});

describe("the proxies of the newest release", () => {
  it("have their commands and flags", () => {
    const released = tools().holdfast;
    expect(released.length).toBeGreaterThan(3);
    const wanted = released.map(({ names, flags }) => ({ names, flags: expect.arrayContaining([...flags]) }));
    expect([...commandsOf(gateway, ["gateway"]), ...commandsOf(grpcProxy, ["grpc-proxy"])]).toEqual(expect.arrayContaining(wanted));
  });
});

/** What `then` has and `now` lacks. */
function missing(then: Form, now: Form | undefined, place: string): string[] {
  if (typeof then !== "object") return then === now ? [] : [`${place}: ${JSON.stringify(now)} is no ${then}`];
  return Object.entries(then).flatMap(([name, form]) =>
    missing(form as Form, (now as Record<string, Form> | undefined)?.[name], `${place} ${name}`),
  );
}

function expectAnswers(then: readonly Answer[], now: readonly Answer[]): void {
  expect(now.map(({ path, status }) => [path, status])).toEqual(then.map(({ path, status }) => [path, status]));
  expect(then.flatMap(({ path, form }, at) => missing(form, now[at]?.form, path))).toEqual([]);
}

describe("the interfaces of the newest release", () => {
  it("still serve every route and method, with every response field", async () => {
    const released = calls();
    const server = await startEtcd(SURFACE_CONFIG);
    try {
      await server.ready;
      const url = server.clientUrls[0] as string;
      expectAnswers(released.answers, await play(url, STEPS));
      expectAnswers(released.peerAnswers, await play(server.peerUrls[0] as string, PEER_STEPS));
      const statuses = await callEach(url, released.methods);
      expect(released.methods.filter((path) => statuses[path] === UNIMPLEMENTED)).toEqual([]);
    } finally {
      await server.close();
    }
  });
});
