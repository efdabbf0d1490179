import { processorMs } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";

const CALM_MS = 2000;
const CALM_SHARE = 0.04;
const CALM_LOOKS = 15;

/** A member that has just started, or was filled, has work of its own for some time. */
export async function calm(pid: number): Promise<void> {
  for (let look = 0; look < CALM_LOOKS; look += 1) {
    const before = processorMs(pid);
    await sleep(CALM_MS);
    if (processorMs(pid) - before < CALM_SHARE * CALM_MS) return;
  }
}
