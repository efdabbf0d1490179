/** Shows the confirmation that an action waits for. */
import { pending } from "../member/confirmation.ts";
import { Dialog } from "../parts/dialog.tsx";

export function PendingConfirmation() {
  if (pending.value === undefined) return null;
  const { title, paragraphs, verb, otherwise, settle } = pending.value;
  return (
    <Dialog key={title} title={title} close={() => settle(false)}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          settle(true);
        }}
      >
        {paragraphs.map((text) => (
          <p key={text}>{text}</p>
        ))}
        <footer>
          <button type="submit" class={otherwise === undefined ? "main" : "danger"} autofocus={otherwise === undefined}>
            {verb}
          </button>
          {otherwise !== undefined && (
            <button type="button" autofocus onClick={() => settle(false)}>
              {otherwise}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}
