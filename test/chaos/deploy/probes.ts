/**
 * Applies the Helm chart's probes to a container, as the kubelet does. The probes run on the
 * container's timers, because a machine that is paused runs no kubelet either.
 */
import { settlesWithin } from "../../../src/base/async/waiting.ts";
import type { Container } from "./system/container.ts";

export interface Probe {
  readonly httpGet: { readonly path: string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

/** build.ts reads them from the chart. */
declare const CHART_PROBES: Readonly<Record<"startupProbe" | "livenessProbe" | "readinessProbe", Probe>>;

export const PROBES = CHART_PROBES;

/** Returns why the probe has failed, or undefined. Call it inside the container. */
export async function runProbe(container: Container, { httpGet, timeoutSeconds }: Probe): Promise<string | undefined> {
  const response = container.metricsPort.get(httpGet.path);
  if (!(await settlesWithin(container.clock, 1000 * timeoutSeconds, response))) return `no response within ${timeoutSeconds} s`;
  const { status, text } = await response;
  return status === 200 ? undefined : text;
}

/**
 * Resolves with the reason when the kubelet would kill the container, and with undefined after
 * SIGTERM, which ends the probes.
 */
export async function untilKilled(container: Container, sigterm: AbortSignal): Promise<string | undefined> {
  let name: keyof typeof PROBES = "startupProbe";
  for (let failures = 0; !sigterm.aborted;) {
    const probe: Probe = PROBES[name];
    const due = container.sleep(1000 * probe.periodSeconds);
    const failure = await runProbe(container, probe);
    failures = failure === undefined ? 0 : failures + 1;
    if (failures >= probe.failureThreshold) return `its ${name} has failed ${failures} times: ${failure}`;
    if (failure === undefined) name = "livenessProbe";
    await due;
  }
  return undefined;
}
