/** Autopilot's standbys and its recent actions, each with its reason. */
import { useState } from "preact/hooks";
import type { Diagnosis } from "../../../api/diagnostics.contract.ts";
import { moment } from "../bytes/amounts.ts";
import { memberNow } from "../member/about.ts";
import { Table } from "../parts/table.tsx";
import { fitted } from "./advice.ts";
import { texts } from "./texts.ts";

const SHOWN_FIRST = 5;

export function Autopilot({ diagnosis: { autopilot, members } }: { readonly diagnosis: Diagnosis }) {
  const [showsAll, setShowsAll] = useState(false);
  const actions = autopilot?.actions ?? [];
  const standbys = members.filter(({ isStandby, isUp }) => isStandby && isUp).map(({ name }) => name);
  return (
    <section class="panel padded" aria-label={texts.autopilot}>
      <h2>{texts.autopilot}</h2>
      {autopilot === undefined ? (
        <p class="muted">{fitted(texts.autopilotOff)}</p>
      ) : (
        <p>
          {texts.autopilotOn} {members.length > 1 && texts.standbys(standbys)} {actions.length === 0 && texts.noActions}
        </p>
      )}
      {actions.length > 0 && (
        <Table label={texts.recentActions} columns={[texts.time, texts.action, texts.reason]}>
          {actions.slice(0, showsAll ? undefined : SHOWN_FIRST).map(({ atMs, summary, reason, by }, at) => (
            <tr key={at}>
              <td class="one-line">{moment(atMs, memberNow.value)}</td>
              <td>
                {by} {summary}
              </td>
              <td>{reason}</td>
            </tr>
          ))}
        </Table>
      )}
      {actions.length > SHOWN_FIRST && !showsAll && (
        <button type="button" class="link" onClick={() => setShowsAll(true)}>
          {texts.showAll}
        </button>
      )}
    </section>
  );
}
