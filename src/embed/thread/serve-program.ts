/** What runs in a member's own thread. */
import { parentPort, workerData } from "node:worker_threads";
import { settlesWithin } from "../../base/async/waiting.ts";
import { systemClock } from "../../base/system/clock.ts";
import type { EtcdConfig } from "../../config/config.ts";
import { type EtcdServer, startEtcd } from "../start-etcd.ts";
import { factsOf } from "./errors.ts";
import { Link, type LinkMemory } from "./link.ts";
import { LinkServer } from "./link-server.ts";
import { BELL, type FromThread, type ToThread } from "./messages.ts";
import { remoteLogger } from "./remote-logger.ts";

export interface ThreadStart {
  readonly memory: LinkMemory;
  readonly config: EtcdConfig;
  /** The program has a logger. */
  readonly logs: boolean;
  readonly lockTimeoutMs: number | undefined;
  readonly readyTimeoutMs: number | undefined;
}

/** How often the member's status is sent to the program. */
const TELL_MS = 100;
/** How long the last answers may take to cross to a program that is busy. */
const LAST_ANSWERS_MS = 500;

/** `workerData` is a {@link ThreadStart}. */
export function serveProgram(): void {
  const port = parentPort as NonNullable<typeof parentPort>;
  const { memory, config, logs, ...limits } = workerData as ThreadStart;
  const aborted = new AbortController();
  let member: EtcdServer | undefined;
  let server: LinkServer | undefined;
  let link: Link | undefined;

  function tell(message: FromThread): void {
    port.postMessage(message);
  }

  async function close(): Promise<void> {
    aborted.abort();
    server?.close();
    await member?.close();
    if (link !== undefined) await settlesWithin(systemClock(), LAST_ANSWERS_MS, link.sent());
    port.close();
  }

  port.on("message", (message: ToThread) => {
    if (message === BELL) link?.woken();
    else if (message.to === "metrics") {
      const { call } = message;
      void member?.metrics.text().then((text) => tell({ is: "metrics", call, text }));
    } else void close();
  });

  async function run(): Promise<void> {
    const running = await startEtcd(logs ? { ...config, logger: remoteLogger(tell) } : config, { signal: aborted.signal, ...limits });
    member = running;
    link = new Link(
      "member",
      memory,
      () => tell(BELL),
      (kind, call, target, body, extra, ms) => calls.onFrame(kind, call, target, body, extra, ms),
    );
    const calls = new LinkServer(running.services, link);
    server = calls;
    const { name, id, clusterId, clientUrls, peerUrls } = running;
    tell({ is: "started", facts: { name, id, clusterId, clientUrls, peerUrls } });
    running.ready.then(
      () => tell({ is: "ready" }),
      (error: unknown) => tell({ is: "not-ready", error: factsOf(error) }),
    );
    void running.failed.then((error) => tell({ is: "failed", error: factsOf(error) }));

    let told = "";
    const look = (changed: boolean): void => {
      const { leader, isLeader, status } = running;
      const now = `${leader} ${isLeader} ${status}`;
      if (now === told && !changed) return;
      told = now;
      tell({ is: "status", status });
      tell({ is: "leader", leader, isLeader, changed });
    };
    running.onLeaderChanged(() => look(true));
    look(false);
    const timer = setInterval(() => look(false), TELL_MS);
    timer.unref();
  }

  run().catch((error: unknown) => {
    tell({ is: "refused", error: factsOf(error) });
    port.close();
  });
}
