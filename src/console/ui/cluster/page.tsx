/**
 * The Cluster page: the findings of the health checks, the members, this member's metrics, and what
 * the cluster does by itself.
 */
import { health } from "../member/health.ts";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { Actions } from "./actions.tsx";
import { Autopilot } from "./autopilot.tsx";
import { Backup } from "./backup.tsx";
import { Charts } from "./charts.tsx";
import { Findings } from "./findings.tsx";
import { Members } from "./members.tsx";
import { texts } from "./texts.ts";
import { Busiest } from "./traffic.tsx";
import { Unreachable } from "./unreachable.tsx";

export function ClusterPage() {
  const { value: diagnosis, error, at } = health.value;
  return (
    <div class="page">
      <section class="panel padded" aria-label={texts.health}>
        <Unreachable />
        <ErrorMessage error={error} at={at} />
        {diagnosis === undefined && error === undefined && <Loading />}
        {diagnosis !== undefined && (
          <>
            <h1>{error === undefined ? diagnosis.headline : texts.healthUnknown}</h1>
            {error === undefined && diagnosis.health !== "critical" && <p class="muted">{texts.tolerates(diagnosis.failureTolerance)}</p>}
            <Findings findings={diagnosis.findings} />
            <Members diagnosis={diagnosis} isStale={error !== undefined} />
            {diagnosis.notChecked.length > 0 && (
              <details>
                <summary>{texts.notChecked}</summary>
                {diagnosis.notChecked.map((sentence) => (
                  <p key={sentence}>{sentence}</p>
                ))}
              </details>
            )}
          </>
        )}
      </section>
      <Charts />
      {diagnosis !== undefined && <Busiest traffic={diagnosis.traffic} />}
      {diagnosis !== undefined && <Autopilot diagnosis={diagnosis} />}
      <Backup diagnosis={diagnosis} />
      <Actions rows={diagnosis?.members ?? []} />
    </div>
  );
}
