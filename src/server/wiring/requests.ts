/** Builds the services and the read, write and authentication paths behind them. */

import { SERVER_VERSION } from "../../api/versions.ts";
import { type PasswordHasher, passwordWorker, SimpleTokens, type TokenProvider } from "../../auth/index.ts";
import type { Ending } from "../../base/async/abort-listeners.ts";
import type { Member } from "../member.ts";
import { Access } from "../services/access.ts";
import type { ServiceCore } from "../services/core.ts";
import { createServices, type ServerServices } from "../services/index.ts";
import { createCore, probeRead } from "../services/member-core.ts";
import { Reads } from "../services/reads.ts";
import { Writes } from "../services/writes.ts";

export interface Requests {
  readonly reads: Reads;
  readonly writes: Writes;
  readonly passwords: PasswordHasher;
  readonly tokens: TokenProvider<Ending>;
  readonly core: ServiceCore;
  readonly services: ServerServices;
}

export function createRequests(member: Member): Requests {
  const { config, deps, transport, applyLoop, requestTimeoutMs } = member;
  const { clock, logger } = deps;
  const { driver, barrier, proposals } = member.consensus;
  const reads = new Reads({
    clock,
    driver,
    barrier,
    applyLoop,
    requestTimeoutMs,
    holdsReads: () => member.background.deadlines.settled !== undefined,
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
  const access = new Access({ auth: () => member.state.auth, tokens, clientCertAuth: config.clientCertAuth });
  const writes = new Writes({
    config,
    logger,
    proposals,
    driver,
    access,
    state: () => member.state,
  });
  const core = createCore(member, { reads, writes, access });
  const services = createServices(core, {
    progressJitter: () => deps.random.below(1000) / 1000,
    backup: (signal) => member.snapshots.backup(signal),
    linearizableProbe: (options) => probeRead(member, options),
    allRunHoldfast: () => transport.kindOf === undefined || member.peers.ids().every((id) => transport.kindOf?.(id) === "holdfast"),
    reachesAll: async () => (await Promise.allSettled(member.peers.reportedVersions())).every(({ status }) => status === "fulfilled"),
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
