/** Dialogs for managing users and authentication. Each shows the equivalent command. */
import { useState } from "preact/hooks";
import { callV3, signIn } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { TextField } from "../parts/text-field.tsx";
import { texts } from "./texts.ts";

/** The name of both the user and the role with full access. */
export const ROOT = "root";

interface UserTaskProps {
  readonly user: string;
  readonly close: () => void;
}

export function AddUser({ close }: { readonly close: () => void }) {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  return (
    <ConfirmDialog
      title={texts.addUser}
      verb={texts.add}
      close={close}
      command={commands.named("user", "add", name || "NAME")}
      isReady={name !== "" && password !== ""}
      run={() => callV3("auth/user/add", { name, password })}
    >
      <TextField label={texts.userName} value={name} change={setName} autofocus />
      <Password value={password} change={setPassword} />
    </ConfirmDialog>
  );
}

export function ChangePassword({ user, close }: UserTaskProps) {
  const [password, setPassword] = useState("");
  return (
    <ConfirmDialog
      title={texts.passwordOf(user)}
      verb={texts.change}
      close={close}
      command={commands.named("user", "passwd", user)}
      isReady={password !== ""}
      run={() => callV3("auth/user/changepw", { name: user, password })}
    >
      <RepeatedPassword change={setPassword} />
    </ConfirmDialog>
  );
}

/** A mistyped root password would lock the user out. Reports "" until both inputs are equal. */
function RepeatedPassword({ change }: Pick<PasswordProps, "change">) {
  const [[first, second], setBoth] = useState<readonly [string, string]>(["", ""]);
  const update = (one: string, other: string): void => {
    setBoth([one, other]);
    change(one === other ? one : "");
  };
  return (
    <>
      <Password value={first} change={(value) => update(value, second)} autofocus />
      <Password label={texts.repeatPassword} value={second} change={(value) => update(first, value)} />
      {!first.startsWith(second) && <p class="warning">{texts.passwordsDiffer}</p>}
    </>
  );
}

interface PasswordProps {
  readonly label?: string;
  readonly value: string;
  readonly change: (value: string) => void;
  readonly autofocus?: boolean;
}

function Password({ label = texts.password, value, change, autofocus = false }: PasswordProps) {
  return (
    <label>
      {label}
      <input
        type="password"
        value={value}
        autofocus={autofocus}
        autocomplete="new-password"
        onInput={(event) => change(event.currentTarget.value)}
      />
    </label>
  );
}

interface ChooseRolesProps extends UserTaskProps {
  readonly has: readonly string[];
  readonly all: readonly string[];
}

/** Sends only the difference, so that concurrent changes to other roles are preserved. */
export function ChooseRoles({ user, has, all, close }: ChooseRolesProps) {
  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set(has));
  const granted = [...chosen].filter((role) => !has.includes(role));
  const revoked = has.filter((role) => !chosen.has(role));
  const flip = (role: string): void => {
    const next = new Set(chosen);
    if (!next.delete(role)) next.add(role);
    setChosen(next);
  };
  const lines = [
    ...granted.map((role) => commands.named("user", "grant-role", user, role)),
    ...revoked.map((role) => commands.named("user", "revoke-role", user, role)),
  ];
  return (
    <ConfirmDialog
      title={texts.rolesOf(user)}
      verb={texts.change}
      close={close}
      command={lines.join("\n") || commands.named("user", "get", user)}
      isReady={lines.length > 0}
      run={async () => {
        for (const role of granted) await callV3("auth/user/grant", { user, role });
        for (const role of revoked) await callV3("auth/user/revoke", { name: user, role });
      }}
    >
      <fieldset class="plain">
        <legend class="hidden">{texts.roles}</legend>
        {/* The root role can be granted without having been created. */}
        {[...new Set([...all, ROOT])].map((role, at) => (
          <label key={role} class="check">
            <input
              type="checkbox"
              autofocus={at === 0}
              disabled={user === ROOT && role === ROOT}
              checked={chosen.has(role)}
              onChange={() => flip(role)}
            />{" "}
            {role}
          </label>
        ))}
      </fieldset>
    </ConfirmDialog>
  );
}

/**
 * Enables authentication. Tolerates leftovers of an earlier attempt, such as a root user without
 * the root role.
 */
export function EnableAuth({ close }: { readonly close: () => void }) {
  const [password, setPassword] = useState("");
  const enableAuth = async (): Promise<void> => {
    const { users = [] } = await callV3<{ users?: readonly string[] }>("auth/user/list", {});
    if (users.includes(ROOT)) await callV3("auth/user/changepw", { name: ROOT, password });
    else await callV3("auth/user/add", { name: ROOT, password });
    await callV3("auth/user/grant", { user: ROOT, role: ROOT });
    await callV3("auth/enable", {});
    await signIn(ROOT, password);
  };
  return (
    <ConfirmDialog
      title={texts.enableAuth}
      verb={texts.enableAuth}
      close={close}
      command={commands.any("auth", "enable")}
      isReady={password !== ""}
      run={enableAuth}
    >
      <p>{texts.enableAuthEffect}</p>
      <RepeatedPassword change={setPassword} />
    </ConfirmDialog>
  );
}

export function DisableAuth({ close }: { readonly close: () => void }) {
  const [again, setAgain] = useState("");
  return (
    <ConfirmDialog
      title={texts.disableAuth}
      verb={texts.disableAuth}
      close={close}
      command={commands.any("auth", "disable")}
      isReady={again === ROOT}
      run={() => callV3("auth/disable", {})}
    >
      <p>{texts.disableAuthEffect}</p>
      <TextField label={texts.typeTheName(ROOT)} value={again} change={setAgain} autofocus />
    </ConfirmDialog>
  );
}
