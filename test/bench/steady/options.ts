/** The command line of `npm run bench -- steady`. */
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";

const USAGE = `Options of this benchmark:
  --against ETCD     also measure this program
  --beside NAME=CLI  also measure another build's dist/cli/holdfast.cjs; repeatable
  --embedded         also measure members that a program starts with startEtcd
  --rates A,B        updates per second, with as many gets and a twentieth as many lists (100)
  --seconds N        of each round (30)
  --rounds N         (3)
  --compact          compact after three quarters of each round
  --link-ms N        delay between members, in each direction (0)
  --fsync-ms N       delay of each fsync; needs strace (0)
  --trace            print the members' system calls for one put instead; needs strace`;

const EMBEDDED_MEMBER = fileURLToPath(new URL("embedded-member.mjs", import.meta.url));

export interface Options {
  readonly kinds: readonly ServerKind[];
  readonly rates: readonly number[];
  readonly seconds: number;
  readonly rounds: number;
  readonly compacts: boolean;
  readonly linkMs: number;
  readonly fsyncMs: number;
  readonly traces: boolean;
}

export function readOptions(): Options {
  const { values } = parseArgs({
    options: {
      server: { type: "string", default: "" },
      help: { type: "boolean" },
      against: { type: "string" },
      beside: { type: "string", multiple: true, default: [] },
      embedded: { type: "boolean" },
      rates: { type: "string", default: "100" },
      seconds: { type: "string", default: "30" },
      rounds: { type: "string", default: "3" },
      compact: { type: "boolean", default: false },
      "link-ms": { type: "string", default: "0" },
      "fsync-ms": { type: "string", default: "0" },
      trace: { type: "boolean", default: false },
    },
  });
  const [rates, seconds, rounds] = [values.rates.split(",").map(Number), Number(values.seconds), Number(values.rounds)];
  const [linkMs, fsyncMs] = [Number(values["link-ms"]), Number(values["fsync-ms"])];
  const builds = values.beside.map((one) => one.split("="));
  const isValid = [...rates, seconds, rounds].every((n) => n > 0) && linkMs >= 0 && fsyncMs >= 0;
  if (values.help || !isValid || builds.some(({ length }) => length !== 2)) {
    console.error(USAGE);
    process.exit(values.help ? 0 : 2);
  }
  const kinds = [holdfastKind(values.server)];
  if (values.against !== undefined) kinds.push(etcdKind(values.against));
  for (const [name = "", script = ""] of builds) kinds.push({ ...holdfastKind(script), name });
  if (values.embedded)
    kinds.push({ name: "embedded", command: [process.execPath, EMBEDDED_MEMBER, join(dirname(values.server), "../index.js")] });
  return { kinds, rates, seconds, rounds, compacts: values.compact, linkMs, fsyncMs, traces: values.trace };
}
