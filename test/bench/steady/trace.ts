/** Shows where the time of one put goes. Tracing slows each call, so the order says more than the times. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import type { ProcessCluster } from "../../support/process-cluster.ts";
import { sleep } from "../../support/waiting.ts";

const WARM_UP_PUTS = 2000;
const ATTACH_MS = 1000;
/** The followers apply the put after the response. */
const AFTERMATH_MS = 10;

export async function tracePut(cluster: ProcessCluster): Promise<void> {
  const leader = await cluster.leader();
  await using client = createClient({ endpoints: [leader.spec.clientUrl], transport: grpc(), tls: cluster.credentials });
  const put = (): Promise<unknown> => client.put("traced", "v".repeat(2048));
  for (let n = 0; n < WARM_UP_PUTS; n++) await put();
  const tracers = cluster.list.map((member) => {
    const [pid, file] = [String(member.process?.pid), join(cluster.directory, `${member.name}.trace`)];
    const words = ["--follow-forks", "--quiet=all", "-ttt", "--decode-fds=path", "--string-limit=0", "-o", file, "-p", pid];
    return { name: member === leader ? "leader" : member.name, pid, file, child: spawn("strace", words, { stdio: "inherit" }) };
  });
  await sleep(ATTACH_MS);
  const nowMs = (): number => performance.timeOrigin + performance.now();
  const startMs = nowMs();
  await put();
  const tookMs = nowMs() - startMs;
  await sleep(AFTERMATH_MS);
  await Promise.all(tracers.map(({ child }) => child.kill() && once(child, "exit")));

  const calls = tracers.flatMap(({ name, pid, file }) =>
    Array.from(readFileSync(file, "utf8").matchAll(/^(\d+) +([\d.]+) (.*)$/gm), ([, thread, seconds, call = ""]) => ({
      atMs: 1000 * Number(seconds) - startMs,
      text: `${name.padEnd(6)} ${thread === pid ? "main" : thread}\t${call.replaceAll(cluster.directory, "").slice(0, 110)}`,
    })),
  );
  console.log(`\n${cluster.kind.name}: the response arrived after ${tookMs.toFixed(2)} ms`);
  for (const { atMs, text } of calls.sort((a, b) => a.atMs - b.atMs))
    if (atMs >= 0 && atMs < tookMs + AFTERMATH_MS) console.log(`${atMs.toFixed(2).padStart(6)} ${text}`);
}
