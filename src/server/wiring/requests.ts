/** Builds the services and the read, write and authentication paths behind them. */

import { SERVER_VERSION } from "../../api/versions.ts";
import { passwordWorker, SimpleTokens } from "../../auth/index.ts";
import { Access } from "../services/access.ts";
import { awaitCurrentState } from "../services/current-state.ts";
import { createServices } from "../services/index.ts";
import { Reads } from "../services/reads.ts";
import { Writes } from "../services/writes.ts";
import type { Assembled, Built, Requests } from "./member.ts";
import { createCore, probeRead } from "./service-core.ts";

type Earlier = Built<
  "shutdown" | "snapshots" | "consensus" | "watches" | "peers" | "quarantine" | "background" | "backup" | "jobAdmission" | "applyLoop"
>;

export function createRequests(member: Earlier, assembled: Assembled): Requests {
  const { config, deps, transport, applyLoop, requestTimeoutMs } = member;
  const { clock, logger } = deps;
  const { driver, barrier, proposals } = member.consensus;
  const reads = new Reads({
    clock,
    driver,
    barrier,
    applyLoop,
    requestTimeoutMs,
    state: () => member.state,
    stopped: () => member.shutdown.stopped,
  });
  const passwords = deps.passwords ?? passwordWorker();
  const tokens =
    deps.tokens ??
    new SimpleTokens({
      nowMs: () => clock.monotonicMs(),
      random: deps.random,
      ttlMs: config.authTokenTtlMs,
      revision: () => member.state.auth.revision,
      // Among etcd members a token names the entry before its login.
      appliedIndex: () => member.state.appliedIndex - (member.peers.amongEtcd ? 1 : 0),
      waitApplied: (index, signal) => reads.waitForToken(index + (member.peers.amongEtcd ? 1 : 0), signal),
    });
  const access: Access = new Access({
    auth: () => member.state.auth,
    tokens,
    clientCertAuth: config.clientCertAuth,
    awaitCurrentState: (context) => awaitCurrentState(core, context),
    defer: deps.defer,
    logger: deps.logger,
  });
  const writes = new Writes({
    config,
    logger,
    proposals,
    driver,
    access,
    state: () => member.state,
  });
  const core = createCore(member, assembled, { reads, writes, access });
  const services = createServices(core, {
    progressJitter: () => deps.random.below(1000) / 1000,
    backup: (signal) => member.snapshots.backup(signal),
    linearizableProbe: (options) => probeRead(assembled(), options),
    allRunHoldfast: () => transport.kindOf === undefined || member.peers.ids().every((id) => transport.kindOf?.(id) === "holdfast"),
    reachesAll: async () => (await Promise.allSettled(member.peers.reportedVersions())).every(({ status }) => status === "fulfilled"),
    discardSavedIndex: () => assembled().background.index.discard(),
    onDefragment: (running) => member.observer.onDefragment?.(running),
    auth: { passwords, tokens, random: deps.random, bcryptCost: config.bcryptCost },
    versions: () => ({
      server: SERVER_VERSION,
      cluster: member.state.clusterVersion ?? "not_decided",
      storage: member.state.clusterVersion ?? "unknown",
    }),
  });
  return { reads, writes, passwords, tokens, core, services };
}
