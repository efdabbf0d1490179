/** Lets root view and edit users with their roles, and roles with their permissions. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { fromBase64 } from "../bytes/byte-text.ts";
import { callV3 } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { ListState } from "../parts/list-state.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { Ranges } from "./ranges.tsx";
import { AddRole, DeleteNamed, GrantPermission, RevokePermission } from "./role-dialogs.tsx";
import { texts } from "./texts.ts";
import { AddUser, ChangePassword, ChooseRoles, DisableAuth, ROOT } from "./user-dialogs.tsx";

const SHOWN = 100;

interface Permission {
  readonly permType?: "READ" | "WRITE" | "READWRITE";
  readonly key?: string;
  readonly range_end?: string;
}

/** The API needs one request per user and role, so only the first `shown` of each are read. */
async function readUsersAndRoles(shown: number, signal: AbortSignal) {
  const users = (await callV3<{ users?: readonly string[] }>("auth/user/list", {}, signal)).users ?? [];
  const roles = (await callV3<{ roles?: readonly string[] }>("auth/role/list", {}, signal)).roles ?? [];
  const rolesOf = async (name: string) => {
    const response = await callV3<{ roles?: readonly string[] }>("auth/user/get", { name }, signal);
    return { name, roles: response.roles ?? [] };
  };
  const rangesOf = async (role: string) => {
    const response = await callV3<{ perm?: readonly Permission[] }>("auth/role/get", { role }, signal);
    return { role, perm: response.perm ?? [] };
  };
  return {
    users: await Promise.all(users.slice(0, shown).map(rolesOf)),
    roles: await Promise.all(roles.slice(0, shown).map(rangesOf)),
    roleNames: roles,
    hidden: Math.max(0, users.length - shown) + Math.max(0, roles.length - shown),
  };
}

type RenderDialog = (close: () => void) => VNode;

/** Calls `reload` after each dialog, which may have changed permissions. */
export function UsersAndRoles({ reload }: { readonly reload: () => void }) {
  const [shown, setShown] = useState(SHOWN);
  const people = useFresh("people", (signal) => readUsersAndRoles(shown, signal), { changed: shown });
  const [dialog, setDialog] = useState<RenderDialog | undefined>(undefined);
  const { value } = people;
  const open = (next: RenderDialog): void => whenUnlocked(() => setDialog(() => next));
  const close = (): void => {
    setDialog(undefined);
    people.reload();
    reload();
  };
  return (
    <section class="panel padded" aria-label={texts.usersAndRoles}>
      <h2>{texts.usersAndRoles}</h2>
      <ListState
        of={people}
        count={value?.users.length ?? 0}
        partial={value !== undefined && value.hidden > 0 && texts.peopleNotShown(value.hidden)}
      />
      {value !== undefined && value.hidden > 0 && (
        <button type="button" onClick={() => setShown(shown + SHOWN)}>
          {texts.showMore}
        </button>
      )}
      {value !== undefined && (
        <div class="ways">
          <div>
            <h3>{texts.users}</h3>
            {value.users.length === 0 && <p class="muted">{texts.noUsers}</p>}
            <ul class="plain people">
              {value.users.map((user) => (
                <User key={user.name} name={user.name} roles={user.roles} all={value.roleNames} open={open} />
              ))}
            </ul>
            <DialogButton open={open} dialog={(done) => <AddUser close={done} />}>
              {texts.addUser} …
            </DialogButton>
          </div>
          <div>
            <h3>{texts.roles}</h3>
            {value.roles.length === 0 && <p class="muted">{texts.noRoles}</p>}
            <ul class="plain people">
              {value.roles.map(({ role, perm }) => (
                <Role key={role} name={role} perm={perm} open={open} />
              ))}
            </ul>
            <DialogButton open={open} dialog={(done) => <AddRole close={done} />}>
              {texts.addRole} …
            </DialogButton>
          </div>
        </div>
      )}
      <p>
        <DialogButton open={open} dialog={(done) => <DisableAuth close={done} />}>
          {texts.disableAuth} …
        </DialogButton>
      </p>
      {dialog?.(close)}
    </section>
  );
}

interface OpenDialogProps {
  readonly open: (dialog: RenderDialog) => void;
}

interface DialogButtonProps extends OpenDialogProps {
  readonly dialog: RenderDialog;
  readonly look?: "link";
  readonly children: ComponentChildren;
}

function DialogButton({ open, dialog, look, children }: DialogButtonProps) {
  return (
    <button type="button" class={look} disabled={!allowWriting.value} onClick={() => open(dialog)}>
      {children}
    </button>
  );
}

interface UserProps extends OpenDialogProps {
  readonly name: string;
  readonly roles: readonly string[];
  readonly all: readonly string[];
}

function User({ name, roles, all, open }: UserProps) {
  return (
    <li>
      <strong>{name}</strong> <span class="muted">{roles.length === 0 ? texts.withoutRoles : roles.join(", ")}</span>
      <fieldset class="choice">
        <legend class="hidden">{texts.actionsFor(name)}</legend>
        <DialogButton open={open} dialog={(done) => <ChooseRoles user={name} has={roles} all={all} close={done} />}>
          {texts.roles} …
        </DialogButton>
        <DialogButton open={open} dialog={(done) => <ChangePassword user={name} close={done} />}>
          {texts.password} …
        </DialogButton>
        {name !== ROOT && (
          <DialogButton open={open} dialog={(done) => <DeleteNamed kind="user" name={name} close={done} />}>
            {texts.delete} …
          </DialogButton>
        )}
      </fieldset>
    </li>
  );
}

interface RoleProps extends OpenDialogProps {
  readonly name: string;
  readonly perm: readonly Permission[];
}

function Role({ name, perm, open }: RoleProps) {
  const ranges = perm.map(
    (one) => ({ role: name, type: one.permType ?? "READ", key: one.key ?? "", rangeEnd: one.range_end ?? "" }) as const,
  );
  return (
    <li>
      <strong>{name}</strong>
      {name === ROOT ? (
        <span class="muted"> {texts.fullAccess}</span>
      ) : (
        <>
          <Ranges
            ranges={ranges}
            beside={({ key, rangeEnd }) => (
              <DialogButton
                open={open}
                look="link"
                dialog={(done) => <RevokePermission role={name} from={fromBase64(key)} end={fromBase64(rangeEnd)} close={done} />}
              >
                {texts.revoke} …
              </DialogButton>
            )}
          />
          <fieldset class="choice">
            <legend class="hidden">{texts.actionsFor(name)}</legend>
            <DialogButton open={open} dialog={(done) => <GrantPermission role={name} close={done} />}>
              {texts.grant} …
            </DialogButton>
            <DialogButton open={open} dialog={(done) => <DeleteNamed kind="role" name={name} close={done} />}>
              {texts.delete} …
            </DialogButton>
          </fieldset>
        </>
      )}
    </li>
  );
}
