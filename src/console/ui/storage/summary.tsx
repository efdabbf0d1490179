/** The store's size against its quota, the forecast, the compaction policy and the memory limit. */

import { count, duration, size } from "../bytes/amounts.ts";
import { Findings } from "../cluster/findings.tsx";
import type { StorageResponse } from "../contract.ts";
import { health, thisMember } from "../member/health.ts";
import { texts } from "./texts.ts";

const CHECKS = ["nospace-alarm", "quota", "quota-forecast", "memory"];
/** The share at which the health checks warn. */
const HIGH_SHARE = 0.8;

export function Summary({ storage }: { readonly storage: StorageResponse }) {
  const { storeBytes, quotaBytes, autoCompaction: policy, autopilot, compactRevision } = storage;
  const findings = health.value.value?.findings.filter(({ check }) => CHECKS.includes(check)) ?? [];
  const { quota, vitals } = thisMember.value ?? {};
  const isForecast = findings.some(({ check }) => check === "quota-forecast");
  return (
    <>
      <h1>
        {quotaBytes === undefined
          ? texts.fileSize(size(storeBytes))
          : texts.ofQuota(size(storeBytes), size(quotaBytes), storeBytes / quotaBytes)}
      </h1>
      {quotaBytes !== undefined && (
        <>
          <div class="file-bar" aria-hidden="true">
            <span
              class={storeBytes >= quotaBytes * HIGH_SHARE ? "high" : "used"}
              style={{ width: `${Math.max(0.4, (storeBytes / quotaBytes) * 100).toFixed(2)}%` }}
            />
          </div>
          <p class="ends muted">
            <span>{texts.inUse(size(storeBytes))}</span>
            <span>{texts.untilQuota(size(Math.max(0, quotaBytes - storeBytes)))}</span>
          </p>
        </>
      )}
      <Findings findings={findings} />
      <p>
        {policy.mode === "off"
          ? !autopilot && (
              <>
                <strong>{texts.compactionOff}</strong> {texts.compactionOffEffect}
              </>
            )
          : texts.compactionKeeps(policy.mode === "periodic" ? duration(policy.seconds) : `${count(policy.revisions)} revisions`)}{" "}
        {autopilot && texts.compactionByAutopilot} {texts.compactedTo(compactRevision)}
      </p>
      {quota?.fullInSeconds !== undefined && !autopilot && !isForecast && <p>{texts.fullIn(duration(quota.fullInSeconds))}</p>}
      {vitals?.memory !== undefined && <p>{texts.memoryUsed(size(vitals.memory.usedBytes), size(vitals.memory.limitBytes))}</p>}
    </>
  );
}
