/** Measures a member and collects the state of its cluster, for `doctor` and the console. */
import type { AddOns } from "../../server/index.ts";
import { Reporter } from "./reporter.ts";
import { type ProcessVitals, vitalsHere } from "./vitals.ts";

export { FreeSpace } from "./process/free-space.ts";
export { StartRecord } from "./process/start-record.ts";
export { autoCompactionOf, type ProcessVitals } from "./vitals.ts";

export function diagnostics(processVitals?: ProcessVitals): Pick<AddOns, "createDiagnostics"> {
  return {
    createDiagnostics(member) {
      const reporter = new Reporter(member);
      // A simulated member has no process, and so no release.
      if (processVitals !== undefined) reporter.watchReleases();
      return { vitals: () => vitalsHere(member, processVitals), report: (context) => reporter.report(context) };
    },
  };
}
