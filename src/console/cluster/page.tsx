/**
 * The Cluster page: a health summary with problems and advice, the members, and this member's
 * metrics.
 */
import { about } from "../member/about.ts";
import { useAnswer } from "../member/polling.ts";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { texts } from "../texts.ts";
import { Actions } from "./actions.tsx";
import { Charts, useSeries } from "./charts.tsx";
import { Members } from "./members.tsx";
import { findProblems } from "./problems.ts";

const EVERY_MS = 3000;

export function ClusterPage() {
  const members = useAnswer("members", {}, { every: EVERY_MS });
  const series = useSeries();
  const rows = [...(members.value?.members ?? [])].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const problems = findProblems({ members: rows, certificates: members.value?.certificates ?? [] }, about.value, series.value?.series);
  return (
    <div class="page">
      <section class="panel padded" aria-label={texts.health}>
        <ErrorMessage error={members.error} at={members.at} />
        {members.value === undefined && members.error === undefined && <Loading />}
        {members.value !== undefined && (
          <h1>{problems.some(({ isBad }) => isBad) ? texts.degraded : texts.healthy(rows.length, about.value?.leader?.name)}</h1>
        )}
        <ul class="plain problems">
          {problems.map(({ what, advice, isBad }) => (
            <li key={what}>
              <span class={isBad ? "bad" : "warning"} aria-hidden="true">
                {isBad ? "▲" : "△"}
              </span>
              <div>
                <strong>{what}</strong> {advice}
              </div>
            </li>
          ))}
        </ul>
        <Members rows={rows} />
      </section>
      <Charts series={series} />
      <Actions rows={rows} />
    </div>
  );
}
