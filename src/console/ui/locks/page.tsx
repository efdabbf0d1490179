/** The Locks page: locks and elections with their queues, followed by the leases. */
import { duration, hexId, moment, plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64 } from "../bytes/byte-text.ts";
import type { Claim, Lock } from "../contract.ts";
import { about, memberNow } from "../member/about.ts";
import { useFullPage } from "../member/full-pages.ts";
import { go, route } from "../member/route.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { holderName } from "./holder-name.ts";
import { LeaseView } from "./lease-view.tsx";
import { Leases } from "./leases.tsx";
import { LockHistory } from "./lock-history.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 5000;

export function LocksPage() {
  const { prefix, view } = route.value;
  const locks = useFullPage("locks", { limit: 200 }, { every: EVERY_MS, changed: about.value?.revision });
  const found = locks.value?.locks ?? [];
  const chosen = found.find((lock) => prefix !== "" && fromBase64(lock.name) === prefix);
  return (
    <div class={view !== undefined || prefix !== "" ? "two-panels opened" : "two-panels"}>
      <section class="panel padded" aria-label={texts.pages.locks}>
        <h2>{texts.locksAndElections}</h2>
        <ErrorMessage error={locks.error} at={locks.at} />
        {locks.value === undefined && locks.error === undefined && <Loading />}
        {locks.value !== undefined && found.length === 0 && <NoLocks />}
        {found.length > 0 && (
          <div class="scrolls">
            <table>
              <thead>
                <tr>
                  <th scope="col">{texts.lockName}</th>
                  <th scope="col">{texts.heldBy}</th>
                  <th scope="col">{texts.since}</th>
                  <th scope="col" class="number">
                    {texts.waitingCount}
                  </th>
                </tr>
              </thead>
              <tbody>
                {found.map((lock) => (
                  <LockRow key={lock.name} lock={lock} isChosen={lock === chosen} />
                ))}
              </tbody>
            </table>
          </div>
        )}
        {locks.value?.next !== undefined && <p class="muted">{texts.firstLocksOnly(found.length)}</p>}
        <Leases />
      </section>
      <div class="panel detail">
        {view !== undefined ? (
          <LeaseView key={view} id={view} />
        ) : prefix === "" ? (
          <p class="muted">{texts.chooseALock}</p>
        ) : (
          <LockView key={prefix} name={prefix} lock={chosen} at={locks.at} />
        )}
      </div>
    </div>
  );
}

function NoLocks() {
  return (
    <>
      <p>{texts.whatALockIs}</p>
      <Copyable text={commands.any("lock", "deploy")} />
      <Copyable text={commands.any("elect", "boss", "me")} />
    </>
  );
}

function LockRow({ lock, isChosen }: { readonly lock: Lock; readonly isChosen: boolean }) {
  const [holder] = lock.claims;
  const name = fromBase64(lock.name);
  return (
    <tr aria-current={isChosen ? "true" : undefined}>
      <td>
        <button type="button" class="link name" onClick={() => go({ prefix: name, view: undefined })}>
          <KeyName bytes={name} />
        </button>
      </td>
      <td>{holder !== undefined && <Who claim={holder} />}</td>
      <td class="one-line">{holder !== undefined && <Since claim={holder} />}</td>
      <td class="number">{lock.count - 1}</td>
    </tr>
  );
}

/** Identifies a claimant by its identity and its key's value, or by its lease if it has neither. */
function Who({ claim }: { readonly claim: Claim }) {
  const [name, more] = new Set([claim.identity ?? "", claim.value].filter(Boolean).map((bytes) => holderName(fromBase64(bytes))));
  if (name === undefined) return <span class="muted">{texts.leaseNamed(hexId(claim.lease))}</span>;
  return (
    <span class="name">
      {name} {more !== undefined && <span class="muted">{more}</span>}
    </span>
  );
}

function Since({ claim }: { readonly claim: Claim }) {
  if (claim.since === undefined) return <>{texts.atRevision(claim.createRevision)}</>;
  return (
    <span title={texts.atRevision(claim.createRevision)}>
      {moment(claim.since, memberNow.value)} <span class="muted">{texts.forSoLong(duration((memberNow.value - claim.since) / 1000))}</span>
    </span>
  );
}

function LockView({ name, lock, at }: { readonly name: ByteText; readonly lock: Lock | undefined; readonly at: number }) {
  return (
    <article>
      <header>
        <h2>
          <KeyName bytes={name} />
        </h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ prefix: "" })}>
          ✕
        </button>
      </header>
      {lock === undefined ? (
        <p>{texts.lockIsFree}</p>
      ) : (
        <ol class="queue">
          {lock.claims.map((claim, place) => (
            <li key={claim.key}>
              <span class={place === 0 ? "good" : "muted"}>{place === 0 ? texts.holds : texts.waitsAt(place)}</span>
              <Who claim={claim} />
              <span class="muted">
                <Since claim={claim} />
              </span>
              <a href={`#/locks/?view=${claim.lease}`}>
                {claim.left === undefined ? texts.lease : texts.left(duration(claim.left - Math.floor((Date.now() - at) / 1000)))}
              </a>
            </li>
          ))}
        </ol>
      )}
      {lock !== undefined && lock.count > lock.claims.length && (
        <p class="muted">{texts.andMore(plural(lock.count - lock.claims.length, "claim"))}</p>
      )}
      <LockHistory name={name} claims={lock?.claims ?? []} />
    </article>
  );
}
