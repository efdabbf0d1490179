/** Each job must commit its `finish` exactly once. Its handler may run more often. */
import assert from "node:assert/strict";
import { DONE, queueOf } from "../data.ts";
import type { Service } from "../service.ts";
import { until } from "../until.ts";
import { checkStoredOnce } from "./stored-once.ts";

export async function checkJobs({ client, participants }: Service): Promise<string> {
  const queue = queueOf(client);
  const { dead } = await until("the queue is empty", async () => {
    const counts = await queue.counts();
    return counts.waiting + counts.delayed + counts.active === 0 && counts;
  });
  assert(dead === 0, `${dead} jobs were given up`);
  const jobs = participants.flatMap(({ journal }) => journal.calls("job"));
  const { size } = await checkStoredOnce(client, DONE, jobs);
  const attempts = participants.flatMap(({ journal }) => journal.entries("attempt"));
  return `${size} jobs in ${attempts.length} attempts`;
}
