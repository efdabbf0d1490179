import { useEffect } from "preact/hooks";
import { type ByteText, toBase64 } from "../bytes/byte-text.ts";
import type { JobResponse, QueueName } from "../contract.ts";
import { call } from "../member/calls.ts";
import { type Fresh, useFresh } from "../member/polling.ts";

const EVERY_MS = 2000;

/** Polls a job by its ID. A new value of `changed` reloads it immediately. */
export function useJob(queue: QueueName, id: ByteText, changed: unknown): Fresh<JobResponse> {
  const request = { ...queue, id: toBase64(id) };
  const find = async (signal: AbortSignal): Promise<JobResponse> => {
    let response = await call("job", request, signal);
    while (response.next !== undefined) response = await call("job", { ...request, from: response.next }, signal);
    return response;
  };
  const job = useFresh(JSON.stringify(request), find, { every: EVERY_MS });
  useEffect(() => {
    if (job.at > 0) job.reload();
  }, [changed]);
  return job;
}
