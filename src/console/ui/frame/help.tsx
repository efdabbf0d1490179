import { Dialog } from "../parts/dialog.tsx";
import { texts } from "../texts.ts";

/** Lists the keyboard shortcuts. */
export function Help({ close }: { readonly close: () => void }) {
  return (
    <Dialog title={texts.keyboard} close={close}>
      <dl class="shortcuts">
        {texts.shortcuts.map(([keys, what]) => (
          <div key={what}>
            <dt>
              {keys.split(" ").map((key) => (
                <kbd key={key}>{key}</kbd>
              ))}
            </dt>
            <dd>{what}</dd>
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
