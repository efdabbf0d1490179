import { useEffect, useState } from "preact/hooks";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import type { JobResponse, JobRow, QueueName } from "../contract.ts";
import { call } from "../member/calls.ts";
import { type Fresh, useFresh } from "../member/polling.ts";

const EVERY_MS = 2000;
const PER_CALL = 50;

/** Polls the first `wanted` jobs of a key. A new `wanted` or `changed` reloads them immediately. */
export function useKeyJobs(queue: QueueName, key: ByteText, wanted: number, changed: unknown): Fresh<JobResponse> {
  const request = { ...queue, key: toBase64(key) };
  // A search that takes further calls is too expensive to poll.
  const [polls, setPolls] = useState(true);
  const find = async (signal: AbortSignal): Promise<JobResponse> => {
    // Each call reads the current revision, so a job that has moved can appear in two of them.
    const jobs = new Map<string, JobRow>();
    for (let from: string | undefined, calls = 1; ; calls++) {
      const response = await call("keyJobs", { ...request, limit: Math.min(PER_CALL, wanted - jobs.size), from }, signal);
      for (const job of response.jobs) jobs.set(job.id, job);
      from = response.next;
      if (from !== undefined && jobs.size < wanted) continue;
      if (calls > Math.ceil(wanted / PER_CALL) + 1) setPolls(false);
      return { ...response, jobs: [...jobs.values()] };
    }
  };
  const found = useFresh(JSON.stringify(request), find, polls ? { every: EVERY_MS } : {});
  useEffect(() => {
    if (found.at > 0) found.reload();
  }, [wanted, changed]);
  return found;
}
