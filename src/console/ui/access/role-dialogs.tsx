/**
 * Dialogs for managing roles and for deleting a role or user. Deleting takes effect immediately, so
 * the name must be typed to confirm it.
 */
import { useState } from "preact/hooks";
import { type ByteText, rangeEndOf, toBase64, typed } from "../bytes/byte-text.ts";
import { callV3 } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { TextField } from "../parts/text-field.tsx";
import { texts } from "./texts.ts";

const TYPES = ["READ", "WRITE", "READWRITE"] as const;

export function AddRole({ close }: { readonly close: () => void }) {
  const [name, setName] = useState("");
  return (
    <ConfirmDialog
      title={texts.addRole}
      verb={texts.add}
      close={close}
      command={commands.named("role", "add", name || "NAME")}
      isReady={name !== ""}
      run={() => callV3("auth/role/add", { name })}
    >
      <TextField label={texts.roleName} value={name} change={setName} autofocus />
    </ConfirmDialog>
  );
}

export function GrantPermission({ role, close }: { readonly role: string; readonly close: () => void }) {
  const [key, setKey] = useState("");
  const [isFolder, setFolder] = useState(true);
  const [permType, setType] = useState<(typeof TYPES)[number]>("READWRITE");
  const from = typed(key);
  return (
    <ConfirmDialog
      title={texts.grantTo(role)}
      verb={texts.grant}
      close={close}
      command={commands.named(
        "role",
        "grant-permission",
        ...(isFolder ? ["--prefix=true"] : []),
        role,
        permType.toLowerCase(),
        key || "KEY",
      )}
      isReady={key !== ""}
      run={() =>
        callV3("auth/role/grant", {
          name: role,
          perm: { permType, key: toBase64(from), range_end: isFolder ? toBase64(rangeEndOf(from)) : "" },
        })
      }
    >
      <TextField label={texts.key} value={key} change={setKey} autofocus />
      <label class="check">
        <input type="checkbox" checked={isFolder} onChange={() => setFolder(!isFolder)} /> {texts.asPrefix}
      </label>
      <label>
        {texts.permission}
        <select value={permType} onChange={(event) => setType(event.currentTarget.value as (typeof TYPES)[number])}>
          {TYPES.map((type) => (
            <option key={type} value={type}>
              {texts.permissionTypes[type]}
            </option>
          ))}
        </select>
      </label>
    </ConfirmDialog>
  );
}

interface RevokePermissionProps {
  readonly role: string;
  readonly from: ByteText;
  readonly end: ByteText;
  readonly close: () => void;
}

export function RevokePermission({ role, from, end, close }: RevokePermissionProps) {
  return (
    <ConfirmDialog
      title={texts.revokeFrom(role, from)}
      verb={texts.revoke}
      close={close}
      command={commands.revokePermission(role, from, end)}
      run={() => callV3("auth/role/revoke", { role, key: toBase64(from), range_end: toBase64(end) })}
    >
      <p>{texts.losesPermissions}</p>
    </ConfirmDialog>
  );
}

interface DeleteNamedProps {
  readonly kind: "user" | "role";
  readonly name: string;
  readonly close: () => void;
}

export function DeleteNamed({ kind, name, close }: DeleteNamedProps) {
  const [again, setAgain] = useState("");
  return (
    <ConfirmDialog
      title={texts.deleteThis(name)}
      verb={texts.delete}
      close={close}
      command={commands.named(kind, "delete", name)}
      isReady={again === name}
      run={() => callV3(`auth/${kind}/delete`, kind === "user" ? { name } : { role: name })}
    >
      <p>{texts.losesPermissions}</p>
      <TextField label={texts.typeTheName(name)} value={again} change={setAgain} autofocus />
    </ConfirmDialog>
  );
}
