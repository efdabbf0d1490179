/** `backup promote`: an operator chooses the current timeline, and with it the owner of the URL. */
import { systemClock } from "../../../base/system/clock.ts";
import { systemRandom } from "../../../base/system/random.ts";
import { ArchiveError, BucketError } from "../errors.ts";
import { nextClaim } from "../format/claim.ts";
import { absorbs, currentTimelines, hadSnapshot, replaces, type Summary } from "../format/lineage.ts";
import { historyIdentityOfTimeline, originPath } from "../format/names.ts";
import { encodeObject, type Origin } from "../format/object.ts";
import { ClaimStore } from "../owner/claim-store.ts";
import type { Archive } from "../restore/archive.ts";
import { chooseTimeline } from "../restore/plan.ts";
import { type ArchiveOptions, withArchive } from "./open-archive.ts";

const SWAP_ATTEMPTS = 3;

/** Deletes nothing, and makes no timeline expire. Can be repeated after an interruption. */
export function promoteTimeline(name: string, options: ArchiveOptions): Promise<void> {
  return withArchive(options, async (archive, timelines, conditional) => {
    const chosen = chooseTimeline(timelines, {}, name);
    if (!hadSnapshot(chosen)) throw new ArchiveError(`timeline ${name} has no complete snapshot yet: wait for its upload`);
    const others = timelines.filter((one) => one !== chosen);
    if (chosen.newest.revision <= 1 && others.some(({ newest }) => newest.revision > 1))
      throw new ArchiveError(`timeline ${name} is empty, so no restore would choose it: write a key first`);
    const claims = new ClaimStore(conditional, { clock: systemClock(), random: systemRandom(), url: archive.url, signal: archive.signal });
    await claimFor(claims, chosen, currentTimelines(timelines));
    await putOrigin(archive, chosen, {
      ...chosen.origin,
      ancestors: others.filter((one) => absorbs(chosen, one)).map((one) => one.name),
      replaces: Object.fromEntries(others.map((one) => [one.name, one.newest.sequence])),
      isGuest: undefined,
      isPromoted: true,
    });
    for (const other of others.filter((one) => replaces(one, chosen))) {
      const { [name]: _, ...rest } = other.origin?.replaces ?? {};
      await putOrigin(archive, other, { ancestors: [], ...other.origin, replaces: rest });
    }
  });
}

async function claimFor(claims: ClaimStore, { name, header, newest }: Summary, current: readonly Summary[]): Promise<void> {
  const owner = { history: historyIdentityOfTimeline(name) ?? "", cluster: header?.cluster?.digest ?? "", revision: newest.revision };
  for (let attempt = 0; attempt < SWAP_ATTEMPTS; attempt += 1) {
    const view = await claims.read();
    const losers = [view.claim?.history, ...current.map((one) => historyIdentityOfTimeline(one.name))].filter((one) => one !== undefined);
    if ((await claims.swap(view, nextClaim(view.claim, owner, losers))) !== "conflict") return;
  }
  throw new BucketError("other processes keep writing the backup's owner: run the command again");
}

function putOrigin({ bucket, coding, signal }: Archive, { name }: Summary, origin: Origin): Promise<void> {
  const path = originPath(name);
  return bucket.put(path, encodeObject({ path, origin }, [], { codec: coding.codec }), signal);
}
