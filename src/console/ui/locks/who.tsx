import { hexId } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import type { ListedClaim } from "../contract.ts";
import { holderName } from "./holder-name.ts";
import { texts } from "./texts.ts";

/** Identifies a claimant by its identity and its key's value, or by its lease if it has neither. */
export function Who({ claim: { identity = "", value, lease, mode } }: { readonly claim: ListedClaim }) {
  const [name, more] = new Set([identity, value].filter(Boolean).map((bytes) => holderName(fromBase64(bytes), lease)));
  return (
    <>
      {name === undefined ? <span class="muted">{texts.leaseNamed(hexId(lease))}</span> : <span class="name">{name}</span>}{" "}
      {more !== undefined && <span class="name muted">{more}</span>} {mode !== "sole" && <span class="muted">{texts.modes[mode]}</span>}
    </>
  );
}
