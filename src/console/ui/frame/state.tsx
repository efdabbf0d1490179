/** The header's summary: the cluster's health, this member and the current revision. */
import { count } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { type CallError, LOGIN_EXPIRED } from "../member/calls.ts";
import { health } from "../member/health.ts";
import { SIGNS, type Tone } from "../parts/tones.ts";
import { texts } from "../texts.ts";

/** Green only if a current diagnosis says so. `error` is that of the last poll of the member. */
export function verdict(error: CallError | undefined): readonly [Tone, string] {
  const member = about.value;
  const diagnosis = health.value.error === undefined ? health.value.value : undefined;
  if (error !== undefined) return ["bad", error.code === LOGIN_EXPIRED ? texts.notSignedIn : texts.notResponding];
  if (member === undefined) return ["muted", texts.connecting];
  if (member.alarms.length > 0) return ["bad", texts.alarm([...new Set(member.alarms.map(({ alarm }) => alarm))].join(", "))];
  if (member.leader === undefined) return ["bad", texts.noLeaderNow];
  if (diagnosis === undefined) return ["muted", texts.connected];
  if (diagnosis.health === "healthy") return ["good", texts.healthy];
  const down = diagnosis.members.filter(({ isUp }) => !isUp).length;
  const problems = diagnosis.findings.filter(({ severity }) => severity !== "note").length;
  const words = down > 0 ? texts.membersDown(down, diagnosis.members.length) : texts.problems(problems);
  return [diagnosis.health === "critical" ? "bad" : "warning", words];
}

export function State({ error }: { readonly error: CallError | undefined }) {
  const member = about.value;
  const [tone, words] = verdict(error);
  if (member === undefined) return <span class={`state ${tone}`}>{words}</span>;
  const { leader } = member;
  const fullLimits = health.value.value?.fullLimits.length ?? 0;
  return (
    <span class="state">
      <a href="#/cluster/" class={`verdict ${tone}`}>
        <span aria-hidden="true">{SIGNS[tone]}</span> {words}
      </a>
      {fullLimits > 0 && (
        <a href="#/storage/" class="verdict bad">
          {texts.fullLimits(fullLimits)}
        </a>
      )}
      {member.failingSchedules && (
        <a href={addressOf({ page: "jobs", prefix: fromBase64(member.failingIn ?? "") })} class="verdict bad">
          {texts.failingSchedules(member.failingSchedules)}
        </a>
      )}
      <span>
        <b>{member.member.name}</b>
        <span class="muted">
          {" "}
          {leader === undefined || error !== undefined ? "" : leader.id === member.member.id ? texts.isLeader : texts.ledBy(leader.name)}
        </span>
      </span>
      <span title={texts.whatARevisionIs}>
        <span class="muted">{texts.revision}</span> {count(member.revision)}
      </span>
    </span>
  );
}
