/** The findings of the health checks, each with its advice. */
import type { Finding } from "../../../api/diagnostics.contract.ts";
import { SIGNS } from "../parts/tones.ts";
import { fitted } from "./advice.ts";
import { texts } from "./texts.ts";

const TONES = { critical: "bad", warning: "warning", note: "muted" } as const;

interface FindingsProps {
  readonly findings: readonly Finding[];
  /** The checks whose commands are folded away, because the page has buttons for them. */
  readonly folded?: readonly string[];
}

export function Findings({ findings, folded = [] }: FindingsProps) {
  return (
    <ul class="plain problems">
      {findings.map(({ check, severity, summary, advice }, at) => (
        <li key={at}>
          <span class={TONES[severity]} role="img" aria-label={texts.severities[severity]}>
            {SIGNS[TONES[severity]]}
          </span>
          <div>
            {severity === "note" ? summary : <strong>{summary}</strong>}{" "}
            {folded.includes(check) && advice.includes("holdfastctl") ? (
              <details>
                <summary>{texts.asCommand}</summary>
                {fitted(advice)}
              </details>
            ) : (
              <span class={severity === "note" ? "muted" : undefined}>{fitted(advice)}</span>
            )}
          </div>
        </li>
      ))}
    </ul>
  );
}
