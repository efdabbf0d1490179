/**
 * People who use the console, as a member sees them: asks again for what browsers have asked,
 * without their work. A process of its own.
 */
import { type Visit, watchingAt } from "./visit.ts";
import { Visitor } from "./visitor.ts";

export interface VisitorsJob {
  readonly url: string;
  /** One for each of them; they begin at different places of theirs, and begin anew at its end. */
  readonly visits: readonly Visit[];
  /**
   * How long they have been here before: short jobs that follow each other cover the whole visits.
   */
  readonly fromMs?: number;
  readonly durationMs: number;
}

export interface VisitorsResult {
  readonly requests: number;
  readonly failures: number;
  /** Of an answer. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** By member and number. They stay from job to job, as a page stays open. */
const present = new Map<string, Visitor>();

async function visitorAt(url: string, who: number): Promise<Visitor> {
  const visitor = present.get(`${url} ${who}`) ?? new Visitor(url);
  present.set(`${url} ${who}`, visitor);
  await visitor.come();
  visitor.times = [];
  visitor.failures = 0;
  return visitor;
}

async function run({ url, visits, fromMs = 0, durationMs }: VisitorsJob): Promise<VisitorsResult> {
  const visitors = await Promise.all(visits.map((_, who) => visitorAt(url, who)));
  const timers: NodeJS.Timeout[] = [];
  const at = (dueMs: number, work: () => void): void => void (dueMs >= 0 && dueMs < durationMs && timers.push(setTimeout(work, dueMs)));
  for (const [who, { lastsMs, steps }] of visits.entries()) {
    const visitor = visitors[who] as Visitor;
    const begin = (fromMs + Math.round((lastsMs * who) / visits.length)) % lastsMs;
    for (const said of watchingAt(steps, begin)) visitor.say(said);
    for (let from = -begin; from < durationMs; from += lastsMs) {
      for (const step of steps) at(from + step.atMs, () => ("said" in step ? visitor.say(step.said) : void visitor.ask(step.asked)));
      at(from + lastsMs - 1, () => visitor.lookAway());
    }
  }
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  for (const timer of timers) clearTimeout(timer);
  for (const visitor of visitors) visitor.lookAway();
  const times = visitors.flatMap((visitor) => visitor.times).sort((a, b) => a - b);
  const below = (share: number): number => times[Math.floor(times.length * share)] ?? 0;
  const failures = visitors.reduce((sum, visitor) => sum + visitor.failures, 0);
  return { requests: times.length, failures, p50Ms: below(0.5), p99Ms: below(0.99) };
}

process.on("disconnect", () => process.exit());
process.on("message", (job: VisitorsJob) => void run(job).then((result) => process.send?.(result)));
