/**
 * One damage to the files of a real member, and the verdict: every response is the one from before
 * the damage, or an error that says that the member cannot respond.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { salvageMember } from "../../../../src/add-ons/offline/tools/salvage.ts";
import * as api from "../../../../src/api/index.ts";
import { EtcdError, GrpcCode } from "../../../../src/base/errors.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { type Random, seededRandom } from "../../../../src/base/random.ts";
import type { EtcdConfig } from "../../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../../src/embed/start-etcd.ts";
import { type CallContext, inThreadHasher } from "../../../../src/server/index.ts";
import { startCluster, type TestCluster } from "../../../support/cluster.ts";
import { putDocuments, rewriteMemberAsFormat2 } from "../../../support/store-formats.ts";
import { eventually, settle } from "../../../support/waiting.ts";
import { damageFile } from "./damage-file.ts";
import { backupContents, fill, login, type Responses, responsesOf, type Span } from "./responses.ts";

export interface Trials {
  /**
   * Calls `onDamage` before the member sees the damage. Returns how it ended. @throws what went
   * wrong
   */
  run(seed: number, onDamage: (what: string) => void): Promise<string>;
  close(): Promise<void>;
}

interface Expected {
  readonly span: Span;
  readonly responses: Responses;
}

/** Without caches, every read goes to the files. */
const CONFIG: EtcdConfig = { valueCacheBytes: 1, rangeCacheBytes: 1, bcryptCost: 4, passwords: inThreadHasher(), logger: silentLogger };
const SHAPES = {
  "whole log": { moreKeys: 0, snapshotCount: 100_000 },
  "cut log": { moreKeys: 0, snapshotCount: 70 },
  "saved index": { moreKeys: 20_000, snapshotCount: 70 },
  dictionary: { moreKeys: 0, snapshotCount: 70 },
  /** The sample has store format 2, and each trial converts it. */
  conversion: { moreKeys: 0, snapshotCount: 70 },
} as const;
type Shape = keyof typeof SHAPES;

function startAlone(dataDir: string, shape: Shape): Promise<EtcdServer> {
  const { snapshotCount } = SHAPES[shape];
  return startEtcd({ ...CONFIG, dataDir, listenClientUrls: [], listenPeerUrls: [], snapshotCount });
}

/**
 * A single member, on a fresh copy of its data each time. `shapes` are picked with equal chances.
 */
export function singleTrials(work: string, silently: boolean, shapes: readonly Shape[]): Trials {
  const samples = new Map<Shape, Expected>();
  const data = join(work, "data");
  return {
    async run(seed, onDamage) {
      const random = seededRandom(seed);
      const shape = shapes[random.below(shapes.length)] as Shape;
      const expected = samples.get(shape) ?? (await makeSample(join(work, shape), shape));
      samples.set(shape, expected);
      rmSync(data, { recursive: true, force: true });
      cpSync(join(work, shape), data, { recursive: true, filter: (path) => !path.endsWith(".tmp") });
      let isFound = false;
      if (silently || random.below(2) === 0) {
        await using member = await startAlone(data, shape);
        await member.ready;
        const root = await login(member.services);
        onDamage(`${shape}, running: ${damageFile(data, random, silently)}`);
        await useDamaged(member, root, expected, random);
        isFound = member.status !== "ready";
      } else onDamage(`${shape}, stopped: ${damageFile(data, random, false)}`);
      // A start reads no old values, so a request may be the first to find the damage. The start
      // after that must settle it.
      for (let mayFind = true; ; mayFind = false) {
        let member: EtcdServer;
        try {
          member = await startAlone(data, shape);
        } catch (error) {
          if (!EtcdError.is(error) || !error.message.includes("holdfastutl salvage")) throw error;
          // Salvage takes longer than all the rest.
          if (seed % 3 !== 0) return "stopped with advice";
          return `stopped with advice; ${await salvaged(data, join(work, "salvaged"), expected)}`;
        }
        try {
          await member.ready;
          const responses = await responsesOf(member.services, await login(member.services), expected.span);
          if (compare(responses, expected, mayFind)) return isFound ? "found while running; serves everything" : "serves everything";
        } catch (error) {
          if (!mayFind || !isRefusal(error)) throw error;
        } finally {
          await member.close();
        }
        isFound = true;
      }
    },
    close: async () => undefined,
  };
}

async function makeSample(directory: string, shape: Shape): Promise<Expected> {
  // A process that was aborted may have left one.
  rmSync(directory, { recursive: true, force: true });
  let member = await startAlone(directory, shape);
  try {
    await member.ready;
    const restart = async (): Promise<void> => {
      if (shape === "dictionary" || shape === "conversion") await putDocuments(member, 50);
      // Seals the segment, so that a small store also has several, and tables in its catalog.
      await member.server.state.defragment();
      await member.close();
      member = await startAlone(directory, shape);
      await member.ready;
    };
    const span = await fill(() => member.services, SHAPES[shape].moreKeys, restart);
    return await expectedOf(member, span);
  } finally {
    await member.close();
    if (shape === "conversion") await rewriteMemberAsFormat2(directory);
  }
}

async function expectedOf({ services }: EtcdServer, span: Span): Promise<Expected> {
  const responses = await responsesOf(services, await login(services), span);
  const rejected = Object.keys(responses).filter((name) => responses[name] instanceof Error);
  if (rejected.join() !== "range before the compaction,range without a token") {
    throw new Error(`without any damage these fail: ${rejected.map((name) => `${name} (${responses[name]})`)}`);
  }
  return { span, responses };
}

/** Three members, one of which is damaged each time. It must end up with everything. */
export async function clusterTrials(silently: boolean): Promise<Trials> {
  const config = {
    ...CONFIG,
    snapshotCount: 70,
    snapshotCatchupEntries: 10,
    electionTimeout: 1000,
    featureGates: "InitialCorruptCheck=true",
  };
  const cluster = await startCluster(["a", "b", "c"], config);
  const first = await cluster.leader();
  const expected = await expectedOf(first, await fill(() => first.services, 0, settle));
  return {
    async run(seed, onDamage) {
      const random = seededRandom(seed);
      const name = cluster.names[random.below(3)] as string;
      const data = cluster.directory(name);
      const isRunning = silently || random.below(2) === 0;
      if (isRunning) {
        const member = cluster.member(name);
        const root = await eventually("a login", () => login(member.services));
        onDamage(`${name}, running: ${damageFile(data, random, silently)}`);
        await useDamaged(member, root, expected, random);
        await servesEverything(cluster, name, expected);
      }
      const healedRunning = removeSetAside(data);
      // Some files are only read by a start.
      await cluster.stop(name);
      if (!isRunning) onDamage(`${name}, stopped: ${damageFile(data, random, false)}`);
      await cluster.start(name);
      await servesEverything(cluster, name, expected);
      if (removeSetAside(data)) return "healed at the start";
      return healedRunning ? "healed while running" : "serves everything";
    },
    close: () => cluster.close(),
  };
}

async function servesEverything(cluster: TestCluster, name: string, expected: Expected): Promise<void> {
  const member = cluster.member(name);
  let failure: unknown;
  void member.failed.then((error) => {
    failure = error;
  });
  await eventually(`${name} serves everything`, async () => {
    if (failure !== undefined) return true;
    const responses = await responsesOf(member.services, await login(member.services), expected.span);
    try {
      return compare(responses, expected, true);
    } catch (error) {
      failure = error;
      return true;
    }
  });
  if (failure !== undefined) throw failure;
}

function removeSetAside(data: string): boolean {
  const names = readdirSync(join(data, "member")).filter((name) => name.startsWith("damaged-"));
  for (const name of names) rmSync(join(data, "member", name), { recursive: true });
  return names.length > 0;
}

/** Half of the time with a defragmentation, which copies every row of the store to new files. */
async function useDamaged(member: EtcdServer, root: CallContext, expected: Expected, random: Random): Promise<void> {
  // As if another process had done it: the event loop runs before the next request arrives.
  for (let i = 0; i < 2; i++) await new Promise(setImmediate);
  compare(await responsesOf(member.services, root, expected.span, random.below(100)), expected, true);
  if (random.below(2) === 0) return;
  await member.services.maintenance.defragment(api.DefragmentRequest.create(), root).catch((error: unknown) => {
    if (!isRefusal(error)) throw error;
  });
  compare(await responsesOf(member.services, root, expected.span, random.below(100)), expected, true);
}

function isRefusal(error: unknown): boolean {
  return EtcdError.is(error) && (error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DataLoss);
}

/** True if all responses are as before. @throws for a wrong one */
function compare(responses: Responses, expected: Expected, mayRefuse: boolean): boolean {
  const different = Object.keys(responses).filter((name) => String(responses[name]) !== String(expected.responses[name]));
  const wrong = different.filter((name) => !mayRefuse || !isRefusal(responses[name]));
  if (wrong.length > 0) throw new Error(`wrong response: ${wrong.map((name) => `${name} (${responses[name]})`).join(", ")}`);
  return different.length === 0;
}

/** Follows the advice. The backup must have everything, or the report must say that it may not. */
async function salvaged(dataDir: string, directory: string, expected: Expected): Promise<string> {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
  const output = join(directory, "salvaged.db");
  const { inDoubt } = await salvageMember(output, { dataDir, logger: silentLogger }, { lockTimeoutMs: 1000 });
  if ((await backupContents(readFileSync(output))) === expected.responses.backup) return "salvage saves everything";
  if (inDoubt.length === 0) throw new Error("the salvaged backup is incomplete, and the report does not say so");
  return "salvage reports a loss";
}
