/** Is the cluster well? One sentence first, or what is wrong and what to do about it; then its members, and the last hour of this one. */
import { about } from "../member/about.ts";
import { useAnswer } from "../member/answers.ts";
import { Trouble, Waiting } from "../parts/trouble.tsx";
import { texts } from "../texts.ts";
import { Actions } from "./actions.tsx";
import { Charts, useSeries } from "./charts.tsx";
import { Members } from "./members.tsx";
import { troublesOf } from "./troubles.ts";

const EVERY_MS = 3000;

export function ClusterPage() {
  const members = useAnswer("members", {}, { every: EVERY_MS });
  const series = useSeries();
  const rows = [...(members.value?.members ?? [])].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const troubles = troublesOf({ members: rows, certificates: members.value?.certificates ?? [] }, about.value, series.value?.series);
  return (
    <div class="page">
      <section class="panel padded" aria-label={texts.health}>
        <Trouble error={members.error} at={members.at} />
        {members.value === undefined && members.error === undefined && <Waiting />}
        {members.value !== undefined && (
          <h1>{troubles.some(({ isBad }) => isBad) ? texts.needsYou : texts.allWell(rows.length, about.value?.leader?.name)}</h1>
        )}
        <ul class="plain troubles">
          {troubles.map(({ what, advice, isBad }) => (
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
