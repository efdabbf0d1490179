/**
 * Chooses the voter to which a leader transfers leadership. The criteria, most important first:
 *
 * 1. Its log is up to date, because the transfer cannot complete before.
 * 2. Its store is up to date, because a leader serves keep-alives only after it has applied its log.
 * 3. It responds, and does not report a slow disk. Both can be passing, so they only break a tie.
 * 4. The order of the candidates.
 */
import type { LogIndex, MemberId } from "../../base/ids.ts";

export interface Candidate {
  readonly id: MemberId;
  /** The end of its durable log. */
  readonly match: LogIndex;
}

export interface SuccessorReport {
  /** Undefined for etcd, which does not report it. */
  readonly appliedIndex: LogIndex | undefined;
  readonly hasSlowDisk: boolean;
}

export interface SuccessorEvidence {
  /** The voters that may take over now. */
  candidates(): readonly Candidate[];
  /** A voter that keeps up has applied this entry. Lag after it is normal under load. */
  dueIndex(): LogIndex;
  /** Resolves to undefined if the voter does not respond in time. Never rejects. */
  reportOf(id: MemberId): Promise<SuccessorReport | undefined>;
}

export async function chooseSuccessor({ candidates, dueIndex, reportOf }: SuccessorEvidence): Promise<MemberId | undefined> {
  const initial = candidates();
  if (initial.length < 2) return initial[0]?.id;
  const dueAtRequest = dueIndex();
  const reports = new Map<MemberId, SuccessorReport | undefined>();
  const logLag = ({ match }: Candidate): number => Math.max(dueIndex() - match, 0);
  const storeLag = ({ id }: Candidate): number => Math.max(dueAtRequest - (reports.get(id)?.appliedIndex ?? dueAtRequest), 0);
  const doubt = ({ id }: Candidate): number => (reports.get(id)?.hasSlowDisk === false ? 0 : 1);

  /** Returns whether one of them keeps up. */
  const collectReports = async (from: readonly Candidate[]): Promise<boolean> => {
    for (const [candidate, report] of from.map((one) => [one, reportOf(one.id)] as const)) {
      reports.set(candidate.id, await report);
      // The later candidates cannot be better, so a silent one among them must not delay the transfer.
      if (storeLag(candidate) === 0 && doubt(candidate) === 0) return true;
    }
    return false;
  };

  if (!(await collectReports(initial))) {
    // The wait for a silent voter has outdated the reports of the others.
    const responsive = initial.filter(({ id }) => reports.get(id) !== undefined);
    if (responsive.length < initial.length) await collectReports(responsive);
  }
  // Logs, connections and leadership may have changed during the wait.
  return [...candidates()].sort((a, b) => logLag(a) - logLag(b) || storeLag(a) - storeLag(b) || doubt(a) - doubt(b))[0]?.id;
}
