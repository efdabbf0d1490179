/**
 * The current user and the sign-in dialog. The dialog opens over the page when the member requires
 * authentication, so unsaved input is kept.
 */
import { useState } from "preact/hooks";
import { Unreachable } from "../cluster/unreachable.tsx";
import { about } from "../member/about.ts";
import { type CallError, signIn, signInWanted, signOut } from "../member/calls.ts";
import { Dialog } from "../parts/dialog.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";

export function CurrentUser() {
  const auth = about.value?.auth;
  if (auth === undefined || !auth.enabled) return null;
  if (auth.user === undefined) {
    return (
      <button type="button" onClick={() => (signInWanted.value = true)}>
        {texts.signIn}
      </button>
    );
  }
  return (
    <span class="who">
      <b>{auth.user}</b>{" "}
      {auth.by === "certificate" ? (
        <span class="muted">{texts.byCertificate}</span>
      ) : (
        <button type="button" class="quiet" onClick={signOut}>
          {texts.signOut}
        </button>
      )}
    </span>
  );
}

export function SignIn() {
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [error, setError] = useState<CallError | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  if (!signInWanted.value) return null;
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    try {
      await signIn(name, password);
      setPassword("");
      setError(undefined);
    } catch (failure) {
      setError(failure as CallError);
    }
    setBusy(false);
  };
  return (
    <Dialog title={texts.signIn} close={() => (signInWanted.value = false)}>
      <form onSubmit={(event) => void submit(event)}>
        <p class="muted">{texts.whyToSignIn}</p>
        <Unreachable />
        <ErrorMessage error={error} />
        <label>
          {texts.userName}
          <input
            value={name}
            autocomplete="username"
            autofocus
            required
            spellcheck={false}
            onInput={(event) => setName(event.currentTarget.value)}
          />
        </label>
        <label>
          {texts.password}
          <input
            type="password"
            value={password}
            autocomplete="current-password"
            onInput={(event) => setPassword(event.currentTarget.value)}
          />
        </label>
        <footer>
          <button type="submit" class="main" disabled={isBusy}>
            {texts.signIn}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
