/**
 * The entry point of the single executable. The name that it is invoked by, or else its first
 * argument, selects the program. Links named after etcd's programs can therefore replace them.
 */
import { basename } from "node:path";
import { Script } from "node:vm";
import { asset, textOf } from "./assets.ts";

const PROGRAMS: Readonly<Record<string, "server" | "etcdctl" | "etcdutl">> = {
  holdfast: "server",
  etcd: "server",
  holdfastctl: "etcdctl",
  etcdctl: "etcdctl",
  holdfastutl: "etcdutl",
  etcdutl: "etcdutl",
};

// libuv reads this when its thread pool is first used. All disk calls share that pool.
process.env.UV_THREADPOOL_SIZE ??= "16";

/**
 * Keeps two words before the arguments, as when Node runs a file: the executable and the program.
 */
function chooseProgram(): "server" | "etcdctl" | "etcdutl" {
  const called = PROGRAMS[basename(process.argv0)];
  const word = process.argv[2] ?? "";
  const named = called === undefined || called === "server" ? PROGRAMS[word] : undefined;
  if (named !== undefined) process.argv.splice(2, 1);
  const program = named ?? called ?? "server";
  process.argv[1] = program === "server" ? "etcd" : program;
  return program;
}

function run(program: string): void {
  const source = textOf(asset(`programs/${program}.js`));
  const cachedData = asset(`programs/${program}.compiled`);
  const script = new Script(source, { filename: `holdfast:${program}`, ...(cachedData.length === 0 ? {} : { cachedData }) });
  (script.runInThisContext() as (require: NodeJS.Require) => void)(require);
}

run(chooseProgram());
