/**
 * The Access page: the current user's permissions, a permission check for any key and, for root,
 * all users and roles.
 */
import { useState } from "preact/hooks";
import type { AccessResponse } from "../contract.ts";
import { useResponse } from "../member/polling.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { PermissionCheck } from "./permission-check.tsx";
import { Ranges } from "./ranges.tsx";
import { texts } from "./texts.ts";
import { EnableAuth } from "./user-dialogs.tsx";
import { UsersAndRoles } from "./users-and-roles.tsx";

export function AccessPage() {
  const access = useResponse("access", {}, { every: 30_000 });
  const { value } = access;
  const [edits, setEdits] = useState(0);
  const onEdited = (): void => {
    setEdits((last) => last + 1);
    access.reload();
  };
  return (
    <div class="page">
      <section class="panel padded" aria-label={texts.pages.access}>
        <ErrorMessage error={access.error} at={access.at} />
        {value === undefined && access.error === undefined && <Loading />}
        {value !== undefined && (value.enabled ? <Own access={value} /> : <Open reload={access.reload} />)}
      </section>
      {value?.enabled === true && <PermissionCheck isRoot={value.isRoot} edits={edits} />}
      {value?.enabled === true && value.isRoot && <UsersAndRoles reload={onEdited} />}
    </div>
  );
}

function Open({ reload }: { readonly reload: () => void }) {
  const [isConfirming, setConfirming] = useState(false);
  const close = (): void => {
    setConfirming(false);
    reload();
  };
  return (
    <>
      <h1>{texts.authDisabled}</h1>
      <p>
        <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setConfirming(true))}>
          {texts.enableAuth} …
        </button>
      </p>
      <p>{texts.authDisabledEffect}</p>
      <Copyable text={commands.any("user", "add", "root")} />
      <Copyable text={commands.any("user", "grant-role", "root", "root")} />
      <Copyable text={commands.any("auth", "enable")} />
      {isConfirming && <EnableAuth close={close} />}
    </>
  );
}

function Own({ access }: { readonly access: AccessResponse }) {
  if (access.user === undefined) return <h1>{texts.notSignedIn}</h1>;
  return (
    <>
      <h1>{texts.signedInAs(access.user)}</h1>
      {access.isRoot ? <p>{texts.fullAccess}</p> : <Ranges ranges={access.ranges} />}
      {!access.isRoot && access.ranges.length === 0 && <p>{texts.noAccess}</p>}
    </>
  );
}
