/** A Next.js application that consists of the guide's files, a few routes and the packed package. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { LAZY_FEATURES } from "../../support/lazy-features.ts";
import { Program } from "../../support/program.ts";
import { eventually } from "../../support/waiting.ts";

const PACKAGES = ["next@16.5.3", "react@19.3.1", "react-dom@19.3.1", "typescript@7.1.2", "@types/node@26", "@types/react@19"];
const COMMAND_MS = 600_000;
const REQUEST_MS = 120_000;

export const NEXT = "node_modules/next/dist/bin/next";

const OWN_FILES: Readonly<Record<string, string>> = {
  "package.json": '{ "private": true }',
  "app/layout.jsx": "export default ({ children }) => <html><body>{children}</body></html>;",
  // Nothing but the guide's module keeps the build from prerendering this page.
  "app/page.jsx": `import { holdfast } from "../lib/holdfast";
    export default async function Page() {
      const { client } = await holdfast();
      const visits = Number((await client.get("visits"))?.value ?? 0) + 1;
      await client.put("visits", String(visits));
      return <p>{"visit " + visits + "."}</p>;
    }`,
  "app/mail/route.js": `import { mails } from "../../lib/jobs";
    export async function GET(request) {
      await (await mails()).add(request.nextUrl.searchParams.get("to"));
      return new Response("added");
    }`,
  "app/features/features.js": LAZY_FEATURES,
  "app/features/route.js": `import { useLazyFeatures } from "./features";
    export const GET = async () => new Response(await useLazyFeatures(process.env.FEATURES_DIR).catch((error) => error.stack));`,
};

/** The first line of each code block is a comment with its path. */
function guideFiles(): Record<string, string> {
  const guide = readFileSync(join(ROOT, "docs/guides/nextjs.md"), "utf8");
  return Object.fromEntries([...guide.matchAll(/^```typescript\n\/\/ (\S+)\n(.*?)^```$/gms)].map(([, path, code]) => [path, code]));
}

function launch(cwd: string, command: readonly string[], env: NodeJS.ProcessEnv = {}): Program {
  return new Program(command, { cwd, env: { ...process.env, NEXT_TELEMETRY_DISABLED: "1", NO_COLOR: "1", ...env } });
}

/** Returns the output of a command that succeeds. */
export async function run(cwd: string, command: readonly string[], env?: NodeJS.ProcessEnv): Promise<string> {
  const program = launch(cwd, command, env);
  const timer = setTimeout(() => program.signal("SIGKILL"), COMMAND_MS);
  return program.succeeds().finally(() => clearTimeout(timer));
}

export async function createApplication(folder: string): Promise<void> {
  for (const [path, text] of Object.entries({ ...OWN_FILES, ...guideFiles() })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  await run(folder, ["npm", "pack", "--ignore-scripts", "--silent", ROOT]);
  const tarball = readdirSync(folder).find((name) => name.endsWith(".tgz"));
  await run(folder, ["npm", "install", "--ignore-scripts", "--prefer-offline", "--no-audit", `./${tarball}`, ...PACKAGES]);
}

export interface Site {
  readonly program: Program;
  get(path: string): Promise<string>;
}

/** Runs a server during `use`, and then sends it SIGTERM. Returns the program that has ended. */
export async function withServer(
  cwd: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  use: (site: Site) => Promise<void>,
): Promise<Program> {
  const port = await freePorts(1);
  const program = launch(cwd, [process.execPath, ...args], { ...env, PORT: String(port), HOSTNAME: "127.0.0.1" });
  const get = async (path: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${port}${path}`, { signal: AbortSignal.timeout(REQUEST_MS) })).text();
  try {
    await eventually("the server responds", () => get("/missing"), REQUEST_MS);
    await use({ program, get });
  } catch (cause) {
    throw new Error(`${args.join(" ")} printed:\n${program.output()}`, { cause });
  } finally {
    await program.stop();
  }
  return program;
}
