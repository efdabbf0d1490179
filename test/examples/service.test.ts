/** examples/service as three processes, one of which is killed and started again. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished } from "vitest";
import { inFull } from "../support/amounts.ts";
import { prepareBuild, ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { eventually } from "../support/waiting.ts";

interface Answer {
  readonly from: string;
  readonly greeting: string;
  readonly report?: string;
  readonly servers: readonly string[];
}

const NAMES = ["a", "b", "c"] as const;
type Name = (typeof NAMES)[number];

beforeAll(prepareBuild, 120_000);

inFull(
  "a service of three processes goes on when the one that does the job is killed, and takes it back",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "holdfast-service-"));
    const first = await freePorts(2 * NAMES.length);
    const portOf = (name: Name): number => first + NAMES.indexOf(name);
    const cluster = NAMES.map((name) => `${name}=http://127.0.0.1:${portOf(name) + NAMES.length}`).join(",");
    const processes = new Map<Name, ChildProcess>();
    const errors: string[] = [];
    const start = (name: Name): void => {
      const env = { ...process.env, NAME: name, PORT: String(portOf(name)), DATA: join(directory, name), CLUSTER: cluster };
      const child = spawn(process.execPath, [join(ROOT, "examples/service/service.js")], { env, stdio: ["ignore", "inherit", "pipe"] });
      child.stderr.on("data", (text) => errors.push(`${name}: ${text}`));
      processes.set(name, child);
    };
    const end = async (name: Name, signal: NodeJS.Signals): Promise<number | null> => {
      const child = processes.get(name) as ChildProcess;
      processes.delete(name);
      const ended = once(child, "exit");
      child.kill(signal);
      return (await ended)[0] as number | null;
    };
    onTestFinished(async () => {
      await Promise.all([...processes.keys()].map((name) => end(name, "SIGKILL")));
      rmSync(directory, { recursive: true, force: true });
    });
    const ask = async (name: Name, init?: RequestInit): Promise<Answer> =>
      (await fetch(`http://127.0.0.1:${portOf(name)}`, { ...init, signal: AbortSignal.timeout(20_000) })).json() as Promise<Answer>;
    /** Waits until what all of `names` answer is so. */
    const all = async (what: string, names: readonly Name[], isSo: (answer: Answer) => boolean): Promise<Answer> => {
      let last: Answer[] = [];
      await eventually(
        async () => {
          last = await Promise.all(names.map((name) => ask(name)));
          return last.every(isSo);
        },
        () => `${what}: ${JSON.stringify(last)} ${errors.join("")}`,
      );
      return last[0] as Answer;
    };
    const numberOf = ({ report = "0" }: Answer): number => Number.parseInt(report, 10);
    const reporterOf = ({ report = "" }: Answer): Name => report.slice(-1) as Name;

    for (const name of NAMES) start(name);
    const before = await all(
      "they know each other, and one reports",
      NAMES,
      (answer) => answer.servers.length === 3 && numberOf(answer) > 0,
    );
    await ask("b", { method: "PUT", body: "good day" });
    await all("a change of the configuration is everywhere", NAMES, ({ greeting }) => greeting === "good day");

    const killed = reporterOf(before);
    const others = NAMES.filter((name) => name !== killed);
    await end(killed, "SIGKILL");
    const after = await all("another one reports", others, (answer) => reporterOf(answer) !== killed && answer.servers.length === 2);
    expect(numberOf(after)).toBeGreaterThan(numberOf(before));

    start(killed);
    await all("it is back, with everything", NAMES, ({ greeting, servers }) => greeting === "good day" && servers.length === 3);
    expect(await Promise.all(NAMES.map((name) => end(name, "SIGTERM")))).toEqual([0, 0, 0]);
    expect(errors).toEqual([]);
  },
  240_000,
);
