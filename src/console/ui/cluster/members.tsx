/** The member table. Unreachable members stay listed, since operators look for exactly those. */
import type { DiagnosedMember, Diagnosis } from "../../../api/diagnostics.contract.ts";
import { ago, count, hexId, latency, size } from "../bytes/amounts.ts";
import { memberNow } from "../member/about.ts";
import { Table } from "../parts/table.tsx";
import { SIGNS, type Tone } from "../parts/tones.ts";
import { texts } from "./texts.ts";

const NUMBERS = [texts.behindColumn, texts.roundTrip, texts.fsyncColumn, texts.storeColumn, texts.memory];
const UNKNOWN = "–";

/** With `isStale`, the diagnosis is an old one, and no member is shown as healthy. */
export function Members({ diagnosis, isStale }: { readonly diagnosis: Diagnosis; readonly isStale: boolean }) {
  const toneOf = ({ isUp, name }: DiagnosedMember): Tone => {
    if (isStale) return "muted";
    if (!isUp) return "bad";
    return diagnosis.findings.some(({ severity, members }) => severity !== "note" && members.includes(name)) ? "warning" : "good";
  };
  return (
    <Table label={texts.members} columns={[texts.member, texts.role, texts.version, ...NUMBERS, texts.address, texts.id]} numbers={NUMBERS}>
      {diagnosis.members.map((member) => (
        <Row key={member.id} member={member} tone={toneOf(member)} />
      ))}
    </Table>
  );
}

function Row({ member, tone }: { readonly member: DiagnosedMember; readonly tone: Tone }) {
  const { isUp, status, vitals, lastSeen } = member;
  const role = member.isStandby ? texts.standby : member.isLearner ? texts.learner : isUp ? texts.follower : texts.voter;
  return (
    <tr>
      <th scope="row">
        <span class={tone} aria-hidden="true">
          {SIGNS[tone]}
        </span>{" "}
        {member.name || texts.notStarted}
        {member.isThis && <span class="muted"> {texts.thisOne}</span>}
      </th>
      <td>{member.isLeader ? <b>{texts.leader}</b> : role}</td>
      <td class="one-line">{member.product ?? UNKNOWN}</td>
      {status === undefined ? (
        <td colSpan={NUMBERS.length} class={isUp ? "muted" : "bad"}>
          {isUp ? texts.noStatus : lastSeen === undefined ? texts.notResponding : texts.lastSeen(ago(lastSeen, memberNow.value))}
        </td>
      ) : (
        <>
          <td class="number">{status.behind === undefined ? UNKNOWN : texts.entries(count(status.behind))}</td>
          <td class="number">{member.isThis ? UNKNOWN : latency(status.roundTripMs / 1000)}</td>
          <td class="number">{vitals?.fsync === undefined ? UNKNOWN : latency(vitals.fsync.p99Seconds)}</td>
          <td class="number">{size(status.storeBytes)}</td>
          <td class="number">
            {vitals?.memory === undefined ? UNKNOWN : texts.percent(vitals.memory.usedBytes / vitals.memory.limitBytes)}
          </td>
        </>
      )}
      <td class="muted">{member.clientUrls.join(", ")}</td>
      <td class="muted id">{hexId(member.id)}</td>
    </tr>
  );
}
