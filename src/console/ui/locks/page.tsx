/** The Locks page: locks and elections with their queues, followed by the leases. */
import { useState } from "preact/hooks";
import { duration, moment, plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64, typed } from "../bytes/byte-text.ts";
import type { ListedClaim, Lock } from "../contract.ts";
import { about, memberNow } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { useFullPage } from "../member/full-pages.ts";
import { useResponse } from "../member/polling.ts";
import { go, route } from "../member/route.ts";
import { commands, inWords } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { Paging, useCursors } from "../parts/cursor-paging.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { Table } from "../parts/table.tsx";
import { LeaseView } from "./lease-view.tsx";
import { Leases } from "./leases.tsx";
import { LockHistory } from "./lock-history.tsx";
import { texts } from "./texts.ts";
import { Who } from "./who.tsx";

const EVERY_MS = 3000;
const SHOWN = 50;

export function LocksPage() {
  const { prefix, view } = route.value;
  return (
    <div class={view !== undefined || prefix !== "" ? "two-panels opened" : "two-panels"}>
      <section class="panel padded" aria-label={texts.pages.locks}>
        <Locks chosen={prefix} />
        <Leases />
      </section>
      <div class="panel detail">
        {view !== undefined ? (
          <LeaseView key={view} named={view} />
        ) : prefix === "" ? (
          <p class="muted">{texts.chooseALock}</p>
        ) : (
          <LockView key={prefix} name={prefix} />
        )}
      </div>
    </div>
  );
}

function Locks({ chosen }: { readonly chosen: ByteText }) {
  const [filter, setFilter] = useState("");
  const cursors = useCursors(filter);
  const request = { prefix: toBase64(typed(filter)), limit: SHOWN, ...cursors.page };
  const list = useFullPage("locks", request, { every: EVERY_MS, changed: about.value?.revision });
  const { locks = [], next, restricted = false } = list.value ?? {};
  const isPaged = next !== undefined || cursors.page.from !== undefined;
  return (
    <section aria-label={texts.locksAndElections}>
      <h2>{texts.locksAndElections}</h2>
      <div class="prefix-field">
        <label>
          {texts.lockFilter}
          <input value={filter} autocomplete="off" spellcheck={false} onInput={(event) => setFilter(event.currentTarget.value)} />
        </label>
      </div>
      <ListState
        of={list}
        count={locks.length}
        partial={isPaged && texts.onePage(locks.length)}
        restricted={restricted}
        empty={filter === "" ? <NoLocks /> : texts.noLockMatches}
      />
      {locks.length > 0 && (
        <Table
          label={texts.locksAndElections}
          columns={[texts.lockName, texts.heldBy, texts.since, texts.waitingCount]}
          numbers={[texts.waitingCount]}
        >
          {locks.map((lock) => (
            <LockRow key={lock.name} lock={lock} isChosen={fromBase64(lock.name) === chosen} />
          ))}
        </Table>
      )}
      <Paging cursors={cursors} next={next} />
    </section>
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
      <td>
        {holder !== undefined && <Who claim={holder} />} {lock.holders > 1 && <span class="muted">{texts.otherKeys(lock.holders)}</span>}
        {lock.blocker !== undefined && <div class="warning">{texts.unlessEtcd(inWords(fromBase64(lock.blocker)))}</div>}
      </td>
      <td class="one-line">{holder !== undefined && <Since claim={holder} />}</td>
      <td class="number">{lock.count - lock.holders}</td>
    </tr>
  );
}

function Since({ claim }: { readonly claim: ListedClaim }) {
  if (claim.since === undefined) return <>{texts.atRevision(claim.createRevision)}</>;
  return (
    <span title={texts.atRevision(claim.createRevision)}>
      {moment(claim.since, memberNow.value)} <span class="muted">{texts.forSoLong(duration((memberNow.value - claim.since) / 1000))}</span>
    </span>
  );
}

/** Reads its own lock, which need not be on the list's page. */
function LockView({ name }: { readonly name: ByteText }) {
  const found = useResponse("locks", { name: toBase64(name) }, { every: EVERY_MS, changed: about.value?.revision });
  const lock = found.value?.locks[0];
  const isDenied = found.value?.restricted === true;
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
      {isDenied ? <p>{texts.lockDenied}</p> : <ListState of={found} count={lock?.count ?? 0} empty={<p>{texts.lockIsFree}</p>} />}
      {lock?.blocker !== undefined && <p class="warning">{texts.blockerEffect(inWords(fromBase64(lock.blocker)))}</p>}
      {lock !== undefined && (
        <ol class="queue">
          {lock.claims.map((claim, place) => (
            <li key={claim.key}>
              <span class={place < lock.holders && lock.blocker === undefined ? "good" : "muted"}>
                {place >= lock.holders ? texts.waitsAt(place - lock.holders + 1) : lock.blocker === undefined ? texts.holds : texts.mayHold}
              </span>
              <span>
                <Who claim={claim} />
              </span>
              <span class="muted">
                <Since claim={claim} />
              </span>
              <a href={addressOf({ page: "locks", prefix: name, view: claim.lease })}>
                {texts.openLease(claim.left === undefined ? undefined : duration(claim.left))}
              </a>
            </li>
          ))}
        </ol>
      )}
      {lock !== undefined && lock.count > lock.claims.length && (
        <p class="muted">{texts.andMore(plural(lock.count - lock.claims.length, "claim"))}</p>
      )}
      {found.value !== undefined && !isDenied && (
        <LockHistory name={name} claims={lock?.claims ?? []} isBlocked={lock?.blocker !== undefined} />
      )}
    </article>
  );
}
