/**
 * The main function of a member's worker thread. It runs the member for `../transports/thread.ts`.
 */

import { parentPort, workerData } from "node:worker_threads";
import { settlesWithin } from "../../base/async/waiting.ts";
import { systemClock } from "../../base/system/clock.ts";
import { factsOf } from "../link/errors.ts";
import { BELL, Link } from "../link/link.ts";
import { LinkServer } from "../link/link-server.ts";
import { remoteLogger } from "../link/remote-logger.ts";
import { type EtcdServer, startEtcd } from "../start-etcd.ts";
import type { FromThread, ThreadStart, ToThread } from "../transports/thread-messages.ts";

/** How often the member's status is sent to the program. */
const POST_INTERVAL_MS = 100;
/** How long the last responses may take to reach a program that is busy. */
const LAST_RESPONSES_MS = 500;
/** How long the last large responses may take to be encoded and sent. */
const LARGE_RESPONSES_MS = 7000;

/** `workerData` is a {@link ThreadStart}. */
export function serveProgram(): void {
  const port = parentPort as NonNullable<typeof parentPort>;
  const { memory, config, logs, ...options } = workerData as ThreadStart;
  const aborted = new AbortController();
  let member: EtcdServer | undefined;
  let server: LinkServer | undefined;
  let link: Link | undefined;

  function post(message: FromThread): void {
    port.postMessage(message);
  }

  async function close(): Promise<void> {
    aborted.abort();
    // The member finishes the program's long reads, including those that have only just been sent.
    link?.readLast();
    await member?.close();
    if (server !== undefined) await settlesWithin(systemClock(), LARGE_RESPONSES_MS, server.responded());
    server?.close();
    if (link !== undefined) await settlesWithin(systemClock(), LAST_RESPONSES_MS, link.sent());
    port.close();
  }

  port.on("message", (message: ToThread) => {
    if (message === BELL) link?.woken();
    else if (message.to === "metrics") {
      const { call } = message;
      void member?.metrics.text().then((text) => post({ is: "metrics", call, text }));
    } else if (message.to === "hand-over") {
      void member?.handOver?.(message.intent, message.withinMs).then((hasLeft) => post({ is: "handed-over", hasLeft }));
    } else void close();
  });

  async function run(): Promise<void> {
    const running = await startEtcd(logs ? { ...config, logger: remoteLogger(post) } : config, {
      signal: aborted.signal,
      ownsHeap: true,
      onWarning: (code, text) => post({ is: "warning", code, text }),
      onWaiting: (reason) => post({ is: "waiting", reason }),
      ...options,
    });
    member = running;
    link = new Link(
      "member",
      memory,
      () => post(BELL),
      (kind, call, target, body, extra, ms) => calls.onFrame(kind, call, target, body, extra, ms),
    );
    const calls = new LinkServer(running.services, link, running.server.scheduler);
    server = calls;
    const { name, id, clusterId, clientUrls, peerUrls, workerAccess } = running;
    post({ is: "started", facts: { name, id, clusterId, clientUrls, peerUrls, workerAccess } });
    running.ready.then(
      () => {
        postStatus(false);
        post({ is: "ready" });
      },
      (error: unknown) => post({ is: "not-ready", error: factsOf(error) }),
    );
    void running.failed.then((error) => post({ is: "failed", error: factsOf(error) }));

    let posted = "";
    const postStatus = (changed: boolean): void => {
      const { leader, isLeader, status, id, clusterId } = running;
      const now = `${leader} ${isLeader} ${status} ${id}`;
      if (now === posted && !changed) return;
      posted = now;
      post({ is: "status", status, id, clusterId });
      post({ is: "leader", leader, isLeader, changed });
    };
    running.onLeaderChanged(() => postStatus(true));
    postStatus(false);
    const timer = setInterval(() => postStatus(false), POST_INTERVAL_MS);
    timer.unref();
  }

  run().catch((error: unknown) => {
    post({ is: "refused", error: factsOf(error) });
    port.close();
  });
}
