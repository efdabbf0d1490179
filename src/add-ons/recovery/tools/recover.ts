/** The command's side of `holdfastutl recover`. It only exchanges files with a running replica. */
import { pause } from "../../../base/async/waiting.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Disk } from "../../../base/disk.ts";
import { makeDurableDirectories } from "../../../base/durable-directory.ts";
import type { Random } from "../../../base/random.ts";
import { recoveryDirectory } from "../../../server/config/directories.ts";
import { shortageIn } from "../../../server/failures/storage-failure.ts";
import { Mailbox, RecoveryRejectedError, type RecoveryWish, type Request, type Response, uploadPath } from "../command/mailbox.ts";
import { isSameCluster } from "../protocol/generation.ts";

export type { RecoveryWish };

export interface RecoverOptions {
  readonly dataDirectory: string;
  readonly wish: RecoveryWish;
  /** The bytes of the snapshot file, if the wish has one. */
  readonly snapshot?: AsyncIterable<Uint8Array> | Iterable<Uint8Array> | undefined;
  /** How long each step may take without progress. */
  readonly waitMs: number;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly onProgress: (status: string) => void;
  /** Shows the preview. False cancels the recovery. */
  readonly confirm: (lines: readonly string[]) => Promise<boolean>;
}

export type Recovered = NonNullable<Extract<Response, { kind: "status" }>["serving"]>;

const POLL_MS = 100;
/** A replica looks for a request once in each round, which waits for its silent peers. */
const PICKUP_MS = 20_000;

/** Resolves when the replica serves in the new cluster, or to undefined if the operator cancels. */
export async function recover(options: RecoverOptions): Promise<Recovered | undefined> {
  try {
    return await requestRecovery(options);
  } catch (error) {
    if (shortageIn(error) !== "space") throw error;
    throw new RecoveryRejectedError(`${options.dataDirectory} is out of space; free some space, or enlarge the volume`);
  }
}

async function requestRecovery(options: RecoverOptions): Promise<Recovered | undefined> {
  const { disk, dataDirectory, wish, snapshot } = options;
  if (!(await disk.exists(`${dataDirectory}/member`)))
    throw new RecoveryRejectedError(`${dataDirectory} is not the data directory of a replica`);
  await makeDurableDirectories(disk, [recoveryDirectory(dataDirectory)]);
  try {
    if (snapshot !== undefined) await upload(options, snapshot);
    const { lines, ticket } = await call(options, { kind: "preview", wish }, "preview");
    if (!(await options.confirm(lines))) return undefined;
    const { cluster } = await call(options, { kind: "confirm", ticket }, "claimed");
    options.onProgress("starting the new cluster");
    return await untilServing(options, cluster);
  } finally {
    await new Mailbox(disk, dataDirectory).remove("request");
    if (snapshot !== undefined) await disk.remove(uploadPath(dataDirectory));
  }
}

async function upload({ disk, dataDirectory }: RecoverOptions, chunks: NonNullable<RecoverOptions["snapshot"]>): Promise<void> {
  await disk.remove(uploadPath(dataDirectory));
  const file = await disk.open(uploadPath(dataDirectory), { create: true });
  try {
    let position = 0;
    for await (const chunk of chunks) {
      await file.write(position, chunk);
      position += chunk.length;
    }
    await file.sync();
  } finally {
    await file.close();
  }
}

async function untilServing(options: RecoverOptions, cluster: string): Promise<Recovered> {
  const { clock, waitMs } = options;
  for (const untilMs = clock.monotonicMs() + waitMs; clock.monotonicMs() < untilMs;) {
    const response = await exchange(options, { kind: "status" });
    if (response?.kind === "status" && response.serving !== undefined && isSameCluster(response.serving.cluster, cluster))
      return response.serving;
  }
  throw new RecoveryRejectedError("the recovery has begun, but this replica does not serve in the new cluster yet; check its log");
}

async function call<Kind extends Response["kind"]>(
  options: RecoverOptions,
  request: Request,
  kind: Kind,
): Promise<Response & { kind: Kind }> {
  const response = await exchange(options, request);
  if (response?.kind === kind) return response as Response & { kind: Kind };
  if (response?.kind === "failed") throw new RecoveryRejectedError(response.text);
  if (response !== undefined) throw new RecoveryRejectedError("the replica has stopped responding, and may still continue; check its log");
  const advice = "the command needs a running member of joinCluster or `holdfast join`; for others, see --force-new-cluster";
  throw new RecoveryRejectedError(`no replica responds in ${options.dataDirectory}: ${advice}`);
}

/** Returns the last response, if any has come in time. */
async function exchange(options: RecoverOptions, request: Request): Promise<Response | undefined> {
  const { disk, dataDirectory, clock, random, waitMs, onProgress } = options;
  const [mailbox, id] = [new Mailbox(disk, dataDirectory), random.bits64().toString(16)];
  await mailbox.write("request", { ...request, id });
  let last: (Response & { readonly text: string }) | undefined;
  for (let untilMs = clock.monotonicMs() + Math.min(PICKUP_MS, waitMs); clock.monotonicMs() < untilMs;) {
    await pause(clock, POLL_MS, undefined);
    const response = await mailbox.read("response");
    if (response?.id !== id) continue;
    if (response.kind !== "progress") return response;
    if (response.text === last?.text) continue;
    last = response;
    untilMs = clock.monotonicMs() + waitMs;
    onProgress(response.text);
  }
  return last;
}
