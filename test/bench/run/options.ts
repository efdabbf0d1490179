/** What the command line of the benchmark may say. */
import { existsSync } from "node:fs";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { isOperation, OPERATIONS, type OperationName } from "./operations.ts";

export const SUITES = ["json", "grpc", "threads", "etcd-benchmark", "random-reads", "scale-keys", "scale-watch", "scale-leases"] as const;
export type Suite = (typeof SUITES)[number];
/** What runs when nothing is chosen. */
const USUAL: readonly Suite[] = ["json", "grpc", "threads"];

export interface BenchOptions {
  readonly suites: readonly Suite[];
  readonly operations: readonly OperationName[];
  /** Of etcd's own tool: the lines whose names begin with one of these. */
  readonly loads: readonly string[];
  readonly callers: readonly number[];
  readonly sizes: readonly number[];
  /** Everybody speaks TLS and shows a certificate: in the suites json, grpc and etcd-benchmark. */
  readonly secure: boolean;
  readonly seconds: number;
  readonly rounds: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** The share of the full number of keys, watchers or leases in the scale suites. */
  readonly scale: number;
  readonly portBase: number;
  readonly json: string | undefined;
  /** holdfast first, then what it is compared with. */
  readonly kinds: readonly ServerKind[];
}

export const USAGE = `npm run bench -- load [options]
  --against PATH      an etcd binary: every measurement is made on it, too, in turns, and ratios are printed
  --only A,B          suites: ${SUITES.join(", ")} (without: ${USUAL.join(", ")})
  --operations A,B    of ${OPERATIONS.join(", ")}
  --loads A,B         of etcd-benchmark, which runs etcd's own tool and needs Go: the lines whose names are or begin so, such as "put x1",lease
  --callers 1,64,256  how many ask at the same time
  --members 1,3       sizes of the clusters
  --tls yes           of json, grpc and etcd-benchmark: everybody speaks TLS, members and clients, and shows a certificate
  --seconds 2         measured time of one run, after a warm-up of a quarter of it
  --rounds 3          how often each load is repeated on the same servers
  --keys 10000        keys that exist, of 16 bytes; --value-bytes 256
  --scale 1           part of the full size of the scale suites, such as 0.1
  --json FILE         write all numbers there
  --port-base 26100   first of 16 ports
  --server PATH       another build of the server's command
  --node-flags "..."  for our servers, such as --cpu-prof`;

export class UsageError extends Error {}

export function readOptions(words: readonly string[]): BenchOptions {
  const given = new Map<string, string>();
  for (let at = 0; at < words.length; at += 1) {
    const word = words[at] ?? "";
    const [name = "", inline] = word.split(/=(.*)/s);
    if (!name.startsWith("--")) throw new UsageError(`what is ${word}?`);
    if (inline !== undefined) given.set(name.slice(2), inline);
    else {
      at += 1;
      given.set(name.slice(2), words[at] ?? "");
    }
  }
  const take = (name: string, otherwise: string): string => {
    const value = given.get(name) ?? otherwise;
    given.delete(name);
    return value;
  };
  const numbers = (name: string, otherwise: string): number[] =>
    take(name, otherwise)
      .split(",")
      .map((text) => {
        const value = Number(text);
        if (!(value > 0)) throw new UsageError(`--${name} needs numbers above 0`);
        return value;
      });
  const number = (name: string, otherwise: string): number => numbers(name, otherwise)[0] ?? 0;
  const choice = <T extends string>(name: string, otherwise: readonly T[], all: readonly T[]): T[] =>
    take(name, otherwise.join(","))
      .split(",")
      .map((text) => {
        const found = all.find((one) => one === text);
        if (found === undefined) throw new UsageError(`--${name} takes ${all.join(", ")}`);
        return found;
      });

  const against = take("against", "");
  if (against !== "" && !existsSync(against)) throw new UsageError(`--against: there is no ${against}`);
  const nodeFlags = take("node-flags", "").split(" ").filter(Boolean);
  const server = holdfastKind(take("server", ""), nodeFlags);
  const options: BenchOptions = {
    suites: choice("only", USUAL, SUITES),
    operations: choice("operations", OPERATIONS, OPERATIONS).filter(isOperation),
    loads: take("loads", "").split(",").filter(Boolean),
    callers: numbers("callers", "1,64,256"),
    sizes: numbers("members", "1,3"),
    secure: choice("tls", ["no"], ["yes", "no"]).includes("yes"),
    seconds: number("seconds", "2"),
    rounds: number("rounds", "3"),
    keys: number("keys", "10000"),
    valueBytes: number("value-bytes", "256"),
    scale: number("scale", "1"),
    portBase: number("port-base", "26100"),
    json: take("json", "") || undefined,
    kinds: against === "" ? [server] : [server, etcdKind(against)],
  };
  const [unknown] = given.keys();
  if (unknown !== undefined) throw new UsageError(`there is no --${unknown}`);
  return options;
}
