/** The detail view of a lease: its TTL, its attached keys and a button to revoke it. */
import { useState } from "preact/hooks";
import { duration, hexId, plural } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import { addressOf } from "../member/address.ts";
import { callV3 } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { go } from "../member/route.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { Copyable } from "../parts/copy.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 3000;
const SHOWN = 500;

interface LeaseState {
  /** In seconds; -1 if the lease no longer exists. */
  readonly TTL?: string;
  readonly grantedTTL?: string;
  readonly keys?: readonly string[];
}

export function LeaseView({ id }: { readonly id: string }) {
  const lease = useFresh(`lease ${id}`, (signal) => callV3<LeaseState>("lease/timetolive", { ID: id, keys: true }, signal), {
    every: EVERY_MS,
  });
  const [isConfirming, setConfirming] = useState(false);
  const keys = (lease.value?.keys ?? []).map(fromBase64);
  const isGone = lease.value?.TTL === "-1";
  const revoke = async (): Promise<void> => {
    await callV3("lease/revoke", { ID: id });
    lease.reload();
  };
  const list = (
    <ul class="plain keys">
      {keys.slice(0, SHOWN).map((key) => (
        <li key={key}>
          <a href={addressOf({ page: "keys", prefix: "", key })}>
            <KeyName bytes={key} />
          </a>
        </li>
      ))}
    </ul>
  );
  return (
    <article>
      <header>
        <h2>{texts.leaseNamed(hexId(id))}</h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ view: undefined })}>
          ✕
        </button>
      </header>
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
          <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setConfirming(true))}>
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
          <p>{texts.revokeEffect(keys.length)}</p>
          {list}
        </ConfirmDialog>
      )}
    </article>
  );
}
