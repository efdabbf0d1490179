/**
 * `node three-members.mjs SERVER FLAGS` starts the member that FLAGS describe and two more, as one
 * cluster and one process group. Exits with the first member's status.
 */
import { spawn } from "node:child_process";
import { openSync } from "node:fs";

const [server, ...flags] = process.argv.slice(2);

/** Removes a flag and its value from the list. */
function take(name) {
  const at = flags.indexOf(name);
  return at < 0 ? undefined : flags.splice(at, 2)[1];
}

const directory = take("--data-dir");
const name = take("--name") ?? "default";
const peer = take("--initial-advertise-peer-urls");
const state = take("--initial-cluster-state") ?? "new";
take("--initial-cluster");

// Each concurrent case has its own block of ten ports, which begins with the first member's two.
const port = Number(new URL(peer).port);
const others = [
  { name: "second", client: port + 1, peer: port + 2 },
  { name: "third", client: port + 3, peer: port + 4 },
];
const cluster = [`${name}=${peer}`, ...others.map((other) => `${other.name}=http://127.0.0.1:${other.peer}`)].join(",");
const common = ["--initial-cluster", cluster, "--initial-cluster-state", state];

const children = others.map((other) => {
  const log = openSync(`${directory}.${other.name}.log`, "a");
  const client = `http://127.0.0.1:${other.client}`;
  const own = `http://127.0.0.1:${other.peer}`;
  const urls = [
    "--listen-client-urls",
    client,
    "--advertise-client-urls",
    client,
    "--listen-peer-urls",
    own,
    "--initial-advertise-peer-urls",
    own,
  ];
  // The other two use the first member's settings, with their own directories and ports.
  const shared = withoutPlaces(flags);
  const words = [server, "--name", other.name, "--data-dir", `${directory}.${other.name}`, ...urls, ...common, ...shared];
  return spawn(process.execPath, words, { stdio: ["ignore", log, log] });
});
const first = spawn(
  process.execPath,
  [server, "--name", name, "--data-dir", directory, "--initial-advertise-peer-urls", peer, ...common, ...flags],
  {
    stdio: "inherit",
  },
);

function withoutPlaces(words) {
  const left = [...words];
  for (const flag of ["--listen-client-urls", "--advertise-client-urls", "--listen-peer-urls", "--listen-metrics-urls", "--wal-dir"]) {
    const at = left.indexOf(flag);
    if (at >= 0) left.splice(at, 2);
  }
  return left;
}

for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => first.kill(signal));
first.on("exit", async (code) => {
  for (const child of children) child.kill("SIGTERM");
  await Promise.all(
    children.map((child) =>
      child.exitCode === null && child.signalCode === null ? new Promise((resolve) => child.on("exit", resolve)) : undefined,
    ),
  );
  process.exitCode = code ?? 1;
});
