/**
 * A lock's timeline, derived from the changes under its name. Each claim has a bar that is light
 * while it waited and solid while it held the lock.
 */
import { type ClaimMode, holdersAmong } from "../../../layouts/lock-claims.ts";
import { duration, hexId, moment } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { KeyChange, ListedClaim } from "../contract.ts";
import { about, memberNow } from "../member/about.ts";
import { useFullPage } from "../member/full-pages.ts";
import { ListState } from "../parts/list-state.tsx";
import { holderName } from "./holder-name.ts";
import { texts } from "./texts.ts";

const CHANGES = 400;
const BARS = 30;
/** The part of a claim after the name. Other keys are data, or belong to other locks. */
const CLAIM = /^\/(?:[0-9a-f]+|(read|write)\/\d+)$/;

/** A time is NaN if the member has not recorded it. */
interface Tenure {
  readonly key: string;
  readonly who: string;
  readonly requested: number;
  /** When the lock was acquired; undefined if it has not been. */
  held?: number | undefined;
  ended?: number;
}

interface LockHistoryProps {
  readonly name: ByteText;
  readonly claims: readonly ListedClaim[];
  /** The first claim waits for a key that is no claim of this lock. */
  readonly isBlocked: boolean;
}

export function LockHistory({ name, claims, isBlocked }: LockHistoryProps) {
  const changes = useFullPage(
    "changes",
    { prefix: toBase64(`${name}/`), limit: CHANGES, valueBytes: 400 },
    { changed: about.value?.revision },
  );
  // The identities of earlier holders. If this call fails, their leases are shown instead.
  const candidates = `__${name}/candidates/`;
  const records = useFullPage("changes", { prefix: toBase64(candidates), limit: CHANGES }, { changed: about.value?.revision });
  const identities = new Map<string | undefined, ByteText>();
  for (const change of records.value?.groups.flatMap((group) => group.changes) ?? [])
    if (change.type === "put") identities.set(change.lease, fromBase64(change.key).slice(candidates.length));
  for (const { lease, identity } of claims) if (identity !== undefined) identities.set(lease, fromBase64(identity));
  const underName = [...(changes.value?.groups ?? [])].reverse().flatMap((group) => group.changes);
  const own = underName.filter(({ key }) => CLAIM.test(fromBase64(key).slice(name.length)));
  const all = tenuresOf(name, own, claims, identities);
  const inDoubt = all.filter(({ held, ended }) => isBlocked && held !== undefined && ended === undefined);
  for (const one of inDoubt) one.held = undefined;
  const tenures = all.filter(({ requested, held, ended }) => ![requested, held, ended].some(Number.isNaN));
  const compacted = about.value?.compactRevision ?? "-1";
  const gaps = [
    own.length < underName.length && texts.otherKeysWaited,
    all.length > tenures.length && texts.untimed(all.length - tenures.length),
    changes.value?.next !== undefined || tenures.length > BARS ? texts.recentOnly : compacted !== "-1" && texts.compactedBefore(compacted),
  ].filter(Boolean);
  const now = memberNow.value;
  const from = Math.min(...tenures.map(({ requested }) => requested), now - 1000);
  const place = (time: number): string => `${(((time - from) / (now - from)) * 100).toFixed(2)}%`;
  const width = (begin: number, end: number): string => `max(2px, ${(((end - begin) / (now - from)) * 100).toFixed(2)}%)`;
  return (
    <section aria-label={texts.lockHistory}>
      <h3>{texts.lockHistory}</h3>
      <ListState of={changes} count={tenures.length} partial={gaps.length > 0 && gaps.join(" ")} empty={texts.noTimesYet} />
      {tenures.length > 0 && (
        <table class="tenures">
          <tbody>
            {tenures.slice(0, BARS).map((one) => (
              <tr key={one.key}>
                <th scope="row">{one.who}</th>
                <td>
                  <div class="bar">
                    <span
                      class="waited"
                      style={{ insetInlineStart: place(one.requested), width: width(one.requested, one.held ?? one.ended ?? now) }}
                    />
                    {one.held !== undefined && (
                      <span class="held" style={{ insetInlineStart: place(one.held), width: width(one.held, one.ended ?? now) }} />
                    )}
                  </div>
                </td>
                <td class="number muted">{inDoubt.includes(one) ? texts.mayWait : heldFor(one, now)}</td>
              </tr>
            ))}
          </tbody>
          <tfoot>
            <tr>
              <td />
              <td class="muted">
                <span class="ends">
                  <span>{moment(from, now)}</span>
                  <span>{texts.now}</span>
                </span>
              </td>
              <td />
            </tr>
          </tfoot>
        </table>
      )}
    </section>
  );
}

function heldFor({ held, ended }: Tenure, now: number): string {
  if (held !== undefined) return duration(((ended ?? now) - held) / 1000);
  return ended === undefined ? texts.stillWaits : texts.neverHeld;
}

/**
 * Returns the claims, newest first. A claim from before the first change is not returned, but it
 * keeps its place in the queue.
 */
function tenuresOf(
  name: ByteText,
  changes: readonly KeyChange[],
  claims: readonly ListedClaim[],
  identities: ReadonlyMap<string | undefined, ByteText>,
): Tenure[] {
  const all: Tenure[] = [];
  const modeOf = (key: string): ClaimMode => (CLAIM.exec(fromBase64(key).slice(name.length))?.[1] ?? "sole") as ClaimMode;
  const queue = new Map<string, { readonly mode: ClaimMode; readonly tenure?: Tenure }>(
    earlierClaims(changes, claims).map((key) => [key, { mode: modeOf(key) }]),
  );
  for (const [at, change] of changes.entries()) {
    const time = change.time ?? Number.NaN;
    if (change.type === "delete") {
      const one = queue.get(change.key)?.tenure;
      if (one !== undefined) one.ended = time;
      queue.delete(change.key);
    } else if (!queue.has(change.key)) {
      const value = holderName(identities.get(change.lease) ?? fromBase64(change.value ?? ""), change.lease ?? "0");
      const one: Tenure = {
        key: `${change.key} ${change.modRevision}`,
        who: value || texts.leaseNamed(`…${hexId(change.lease ?? "0").slice(-6)}`),
        requested: time,
      };
      queue.set(change.key, { mode: modeOf(change.key), tenure: one });
      all.push(one);
    }
    // The changes of one revision are atomic.
    if (changes[at + 1]?.modRevision === change.modRevision) continue;
    for (const { tenure } of [...queue.values()].slice(0, holdersAmong(queue.values()))) if (tenure !== undefined) tenure.held ??= time;
  }
  return all.reverse();
}

/** The keys that existed before the first of `changes`, which are oldest first. */
function earlierClaims(changes: readonly KeyChange[], claims: readonly ListedClaim[]): string[] {
  const begin = Number(changes[0]?.modRevision ?? 0);
  const firstOf = new Map([...changes].reverse().map((change) => [change.key, change]));
  return [
    ...claims.filter(({ createRevision }) => Number(createRevision) < begin),
    ...[...firstOf.values()].filter((change) => change.type === "delete" || change.version !== "1"),
  ].map(({ key }) => key);
}
