/** The findings of the health checks, each with its advice. */
import type { Finding } from "../../../api/diagnostics.contract.ts";
import { SIGNS } from "../parts/tones.ts";
import { fitted } from "./advice.ts";
import { texts } from "./texts.ts";

const TONES = { critical: "bad", warning: "warning", note: "muted" } as const;

export function Findings({ findings }: { readonly findings: readonly Finding[] }) {
  return (
    <ul class="plain problems">
      {findings.map(({ severity, summary, advice }, at) => (
        <li key={at}>
          <span class={TONES[severity]} role="img" aria-label={texts.severities[severity]}>
            {SIGNS[TONES[severity]]}
          </span>
          <div>
            {severity === "note" ? summary : <strong>{summary}</strong>}{" "}
            <span class={severity === "note" ? "muted" : undefined}>{fitted(advice)}</span>
          </div>
        </li>
      ))}
    </ul>
  );
}
