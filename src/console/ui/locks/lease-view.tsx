/** The detail view of a lease: its TTL, its attached keys and a button to revoke it. */
import { useState } from "preact/hooks";
import { claimIn } from "../../../layouts/lock-claims.ts";
import { duration, hexId, plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import { callV3 } from "../member/calls.ts";
import { oneKey } from "../member/permissions.ts";
import { useFresh, useResponse } from "../member/polling.ts";
import { go, route } from "../member/route.ts";
import { readOnlyReason } from "../member/write-gate.ts";
import { commands, inWords } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { Copyable } from "../parts/copy.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyLinks } from "../parts/key-links.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "./texts.ts";
import { Who } from "./who.tsx";

const EVERY_MS = 3000;
const SHOWN = 500;
/** Each lock in the confirmation takes a call. */
const LOCKS_SHOWN = 5;

interface LeaseState {
  /** In seconds; -1 if the lease no longer exists. */
  readonly TTL?: string;
  readonly grantedTTL?: string;
  readonly keys?: readonly string[];
}

/** The console's links have decimal IDs, and its pages and etcd's tools show hexadecimal ones. */
function leaseIdOf(text: string): string | undefined {
  if (/^-?\d+$/.test(text)) return BigInt.asIntN(64, BigInt(text)) === BigInt(text) ? String(BigInt(text)) : undefined;
  return /^[0-9a-f]{1,16}$/i.test(text) ? String(BigInt.asIntN(64, BigInt(`0x${text}`))) : undefined;
}

/** `named` is the ID as the address has it. */
export function LeaseView({ named }: { readonly named: string }) {
  const id = leaseIdOf(named);
  return (
    <article>
      <header>
        <h2>{id === undefined ? texts.notALease(inWords(named)) : texts.leaseNamed(hexId(id))}</h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ view: undefined })}>
          ✕
        </button>
      </header>
      {id !== undefined && <Lease id={id} />}
    </article>
  );
}

function Lease({ id }: { readonly id: string }) {
  const lease = useFresh(`lease ${id}`, (signal) => callV3<LeaseState>("lease/timetolive", { ID: id, keys: true }, signal), {
    every: EVERY_MS,
  });
  const [isConfirming, setConfirming] = useState(false);
  const keys = (lease.value?.keys ?? []).map(fromBase64);
  const isGone = lease.value?.TTL === "-1";
  const locks = [...new Set(keys.flatMap((key) => claimIn(key, `/${hexId(id)}`)?.name ?? []))].filter(
    (name) => !name.includes("/candidates/"),
  );
  const mayRevoke = allowWriting.value && keys.every((key) => readOnlyReason(oneKey(key)) === undefined);
  const revoke = async (): Promise<void> => {
    await callV3("lease/revoke", { ID: id });
    const opened = route.peek().prefix;
    const lock = locks.includes(opened) ? opened : locks[0];
    if (lock === undefined) lease.reload();
    else go({ prefix: lock, view: undefined });
  };
  const list = <KeyLinks keys={keys.slice(0, SHOWN)} />;
  return (
    <>
      <ErrorMessage error={lease.error} at={lease.at} />
      {lease.value === undefined && lease.error === undefined && <Loading />}
      {isGone && <p>{texts.leaseIsGone}</p>}
      {lease.value !== undefined && !isGone && (
        <>
          <p>
            {texts.left(duration(Number(lease.value.TTL ?? 0)))}, {texts.grantedFor(duration(Number(lease.value.grantedTTL ?? 0)))}
          </p>
          <h3>{texts.attachedKeys(keys.length)}</h3>
          {list}
          {keys.length > SHOWN && <p class="muted">{texts.andMore(plural(keys.length - SHOWN, "key"))}</p>}
          <button type="button" disabled={!mayRevoke} onClick={() => whenUnlocked(() => setConfirming(true))}>
            {texts.revokeLease}
          </button>
          <Copyable text={commands.any("lease", "timetolive", hexId(id), "--keys")} />
        </>
      )}
      {isConfirming && (
        <ConfirmDialog
          title={texts.confirmRevoke(hexId(id))}
          verb={texts.revokeLease}
          command={commands.any("lease", "revoke", hexId(id))}
          run={revoke}
          close={() => setConfirming(false)}
        >
          {locks.slice(0, LOCKS_SHOWN).map((name) => (
            <LeaseClaim key={name} name={name} lease={id} />
          ))}
          <p>{texts.revokeEffect(keys.length)}</p>
          {list}
        </ConfirmDialog>
      )}
    </>
  );
}

/** Names the client whose claim a revocation would end. */
function LeaseClaim({ name, lease }: { readonly name: ByteText; readonly lease: string }) {
  const { claims = [], holders = 0, blocker } = useResponse("locks", { name: toBase64(name) }, { every: EVERY_MS }).value?.locks[0] ?? {};
  const place = claims.findIndex((one) => one.lease === lease);
  const claim = claims[place];
  if (claim === undefined) return null;
  return (
    <p>
      <Who claim={claim} /> {place < holders ? texts.holdsLock : texts.waitsForLock} <KeyName bytes={name} />
      {place < holders && blocker !== undefined && `, ${texts.unlessEtcd(inWords(fromBase64(blocker)))}`}.
    </p>
  );
}
