/**
 * Decides whether a store owns its backup URL, may claim it, or must not serve. It is a pure function.
 *
 * Invariant: a backup URL belongs to one store. It changes hands only to a store that an automatic
 * restore or a failover has made from its data, or on an operator's word: `--replace`,
 * `backup promote` or `--backup-restore off`. A store that has lost it stays rejected until such a
 * word. Any other store that reads another's claim or timeline neither serves nor uploads.
 *
 * The exceptions are guests, which serve and upload beside the owner: a store that an operator has
 * restored or forced, one in memory, and one that already has a timeline, as after an upgrade. A
 * guest displaces no owner. It inherits the claim once the archive has no other current timeline.
 */
import { type Claim, nextClaim } from "../format/claim.ts";
import { BUMP_MARGIN, currentTimelines, hasData, replaces, type Summary } from "../format/lineage.ts";
import { historyIdentityOfTimeline } from "../format/names.ts";
import type { Provenance } from "./provenance.ts";

export interface ClaimFacts {
  readonly store: Provenance;
  readonly claim: Claim | undefined;
  /** How long this member has seen this claim. */
  readonly staleMs: number;
  readonly timelines: readonly Summary[];
  /** With `--backup-restore off`, until this process has held the claim. */
  readonly mustTake: boolean;
}

export type ClaimStep =
  | { readonly outcome: "claim"; readonly claim: Claim }
  | { readonly outcome: "guest" }
  | { readonly outcome: "reject"; readonly owners: readonly Summary[] };

/** An empty owner without a timeline for so long has died before its first upload. */
const ABANDONED_MS = 30_000;

const historyOf = ({ name }: Summary): string => historyIdentityOfTimeline(name) ?? "";

/** For a store that the claim does not name. */
export function claimStep({ store, claim, staleMs, timelines, mustTake }: ClaimFacts): ClaimStep {
  const current = currentTimelines(timelines).filter(hasData);
  const others = current.filter((one) => historyOf(one) !== store.history);
  // Earlier releases leave no claim, so their timelines stand for it.
  const holders = claim === undefined ? others.filter(({ origin }) => origin?.isGuest !== true).map(historyOf) : [claim.history];
  const take: ClaimStep = { outcome: "claim", claim: nextClaim(claim, store, holders) };
  const reject: ClaimStep = { outcome: "reject", owners: others };
  if (mustTake) return take;
  if (claim?.former.includes(store.history) === true) return store.isTolerant ? { outcome: "guest" } : reject;
  if (others.length === 0 && (claim === undefined || current.length > 0)) {
    // A recovery by an earlier release has not recorded which stores lost the URL.
    const isRecovered = !store.isManual && (store.restoredFrom !== undefined || store.replaces.length > 0);
    const replaced = isRecovered ? timelines.filter((one) => current.some((own) => replaces(own, one))) : [];
    return { outcome: "claim", claim: nextClaim(claim, store, replaced.map(historyOf)) };
  }
  // Its provenance counted when it began that timeline.
  if (timelines.some((one) => historyOf(one) === store.history)) return { outcome: "guest" };
  const source = timelines.findLast(
    (one) => one.name === store.restoredFrom || succeeds(store, historyOf(one), one.header?.cluster?.digest),
  );
  if (store.mustReplace && source !== undefined) return take;
  if (store.isManual || store.isTolerant) return { outcome: "guest" };
  const succeedsOwner = claim !== undefined && succeeds(store, claim.history, claim.cluster);
  if (succeedsOwner || source !== undefined) {
    // Each recovery raises the revision, so a lower one belongs to a recovery that was overtaken.
    const isOvertaken = Math.floor(store.revision / BUMP_MARGIN) < Math.floor((claim?.revision ?? 0) / BUMP_MARGIN);
    return isOvertaken || (!succeedsOwner && source?.origin?.isGuest === true) ? { outcome: "guest" } : take;
  }
  const clusters = [claim?.cluster, ...current.map(({ header }) => header?.cluster?.digest)];
  if (store.isRenamed && clusters.includes(store.cluster)) return { outcome: "guest" };
  return current.length === 0 && (claim?.revision ?? 0) % BUMP_MARGIN <= 1 && staleMs >= ABANDONED_MS ? take : reject;
}

/** True if no timelines can make {@link claimStep} reject the store, so it need not wait for them. */
export function isEntitled(store: Provenance, claim: Claim | undefined): boolean {
  if (store.isTolerant) return true;
  if (claim?.former.includes(store.history) === true) return false;
  return store.isManual || (claim !== undefined && succeeds(store, claim.history, claim.cluster));
}

function succeeds(store: Provenance, history: string, cluster: string | undefined): boolean {
  return store.replaces.some((one) => one === cluster || one.endsWith(`-${history}`));
}
