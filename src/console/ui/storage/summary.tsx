/** The store's size against its quota, the forecast, the compaction policy and the memory limit. */

import { count, duration, size } from "../bytes/amounts.ts";
import { fitted } from "../cluster/advice.ts";
import { Findings } from "../cluster/findings.tsx";
import type { StorageResponse } from "../contract.ts";
import { hasNoSpaceAlarm } from "../member/about.ts";
import { health, thisMember } from "../member/health.ts";
import { Bar } from "./bar.tsx";
import { texts } from "./texts.ts";

const QUOTA_CHECKS = ["nospace-alarm", "quota", "quota-forecast"];
const CHECKS = [...QUOTA_CHECKS, "memory", "limits-not-enforced", "prefix-limit"];

export function Summary({ storage }: { readonly storage: StorageResponse }) {
  const { storeBytes, quotaBytes, autopilot } = storage;
  const hasAlarm = hasNoSpaceAlarm.value;
  // The warning at 80 % adds nothing to the alarm.
  const findings = health.value.value?.findings.filter(({ check }) => CHECKS.includes(check) && !(hasAlarm && check === "quota")) ?? [];
  const fullIn = thisMember.value?.quota?.fullInSeconds ?? 0;
  const showsForecast = fullIn > 0 && !autopilot && !findings.some(({ check }) => QUOTA_CHECKS.includes(check));
  return (
    <>
      <h1>
        {quotaBytes === undefined
          ? texts.fileSize(size(storeBytes))
          : texts.ofQuota(size(storeBytes), size(quotaBytes), storeBytes / quotaBytes)}
      </h1>
      {quotaBytes !== undefined && (
        <>
          <Bar share={storeBytes / quotaBytes} />
          <p class="ends muted">
            <span>{texts.inUse(size(storeBytes))}</span>
            <span>{hasAlarm ? texts.alarmRejects : texts.untilQuota(size(Math.max(0, quotaBytes - storeBytes)))}</span>
          </p>
        </>
      )}
      <Findings findings={findings} folded={QUOTA_CHECKS} />
      {showsForecast && <p>{texts.fullIn(duration(fullIn))}</p>}
    </>
  );
}

export function Policy({ storage }: { readonly storage: StorageResponse }) {
  const { autoCompaction: policy, autopilot, compactRevision } = storage;
  const { vitals } = thisMember.value ?? {};
  return (
    <section class="panel padded" aria-label={texts.historyAndMemory}>
      <h2>{texts.historyAndMemory}</h2>
      <p>
        {policy.mode === "off"
          ? !autopilot && (
              <>
                <strong>{texts.compactionOff}</strong> {fitted(texts.compactionOffEffect)}
              </>
            )
          : texts.compactionKeeps(policy.mode === "periodic" ? duration(policy.seconds) : `${count(policy.revisions)} revisions`)}{" "}
        {autopilot && texts.compactionByAutopilot} {texts.compactedTo(compactRevision)}
      </p>
      {vitals?.memory !== undefined && <p>{texts.memoryUsed(size(vitals.memory.usedBytes), size(vitals.memory.limitBytes))}</p>}
    </section>
  );
}
