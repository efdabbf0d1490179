import { ago, count, hexId, size } from "../bytes/amounts.ts";
import type { MemberRow } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import { texts } from "../texts.ts";

/** The member table. Unreachable members stay listed, since operators look for exactly those. */
export function Members({ rows }: { readonly rows: readonly MemberRow[] }) {
  if (rows.length === 0) return null;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: must be keyboard-scrollable.
    <section class="scrolls" aria-label={texts.members} tabIndex={0}>
      <table class="members">
        <thead>
          <tr>
            <th scope="col">{texts.member}</th>
            <th scope="col">{texts.role}</th>
            <th scope="col">{texts.version}</th>
            <th scope="col" class="number">
              {texts.behindColumn}
            </th>
            <th scope="col" class="number">
              {texts.roundTrip}
            </th>
            <th scope="col" class="number">
              {texts.storeColumn}
            </th>
            <th scope="col">{texts.address}</th>
            <th scope="col">{texts.id}</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <Row key={row.id} row={row} />
          ))}
        </tbody>
      </table>
    </section>
  );
}

function Row({ row }: { readonly row: MemberRow }) {
  const { status } = row;
  return (
    <tr>
      <th scope="row">
        <span class={status === undefined ? "bad" : "good"} aria-hidden="true">
          {status === undefined ? "▲" : "●"}
        </span>{" "}
        {row.name || texts.notStarted}
        {row.isThis && <span class="muted"> {texts.thisOne}</span>}
      </th>
      <td>{row.isLeader ? <b>{texts.leader}</b> : row.isLearner ? texts.learner : texts.follower}</td>
      {status === undefined ? (
        <td colSpan={4} class="bad">
          {row.lastAnswer === undefined ? texts.neverAnswered : texts.noAnswerSince(ago(row.lastAnswer, memberNow.value))}
        </td>
      ) : (
        <>
          <td>
            {status.version}
            {status.errors.length > 0 && <span class="bad"> {status.errors.join(", ")}</span>}
          </td>
          <td class="number">{status.behind === undefined ? "–" : texts.entries(count(status.behind))}</td>
          <td class="number">
            {row.isThis ? "–" : `${status.roundTripMs < 10 ? status.roundTripMs.toFixed(1) : Math.round(status.roundTripMs)} ms`}
          </td>
          <td class="number">
            {size(status.storeBytesInUse)}
            <span class="muted">
              {" / "}
              {size(status.storeBytes)}
            </span>
          </td>
        </>
      )}
      <td class="muted">{row.clientUrls.join(", ")}</td>
      <td class="muted id">{hexId(row.id)}</td>
    </tr>
  );
}
