/** The `times` and `series` calls: revision timestamps and the member's last hour of metrics. */
import type { SeriesResponse, TimesResponse } from "../../ui/contract.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { Fields, wrongRequest } from "./request.ts";

const REQUESTED_MAX = 1000;

export const times: ConsoleHandler = async (core, request, context): Promise<TimesResponse> => {
  const fields = new Fields(request);
  const revisions = fields.list("revisions", REQUESTED_MAX).map((one) => {
    if (typeof one !== "string" || !/^\d{1,15}$/.test(one)) throw wrongRequest('"revisions" must be revisions in decimal digits');
    return Number(one);
  });
  const requested = fields.list("times", REQUESTED_MAX).map((one) => {
    if (typeof one !== "number") throw wrongRequest('"times" must be numbers of milliseconds');
    return one;
  });
  fields.end();
  const { member, memory } = core;
  member.requireServing(context, { learnerMay: true });
  await member.access.requireUser(context);
  const { oldest, newest } = memory?.() ?? {};
  const toWire = ({ revision, time }: { revision: number; time: number }) => ({ revision: String(revision), time });
  return {
    revision: String(member.state.store.revision),
    times: revisions.map((revision) => memory?.()?.timeOf(revision) ?? null),
    revisions: requested.map((time) => {
      const revision = memory?.()?.revisionAt(time);
      return revision === undefined ? null : String(revision);
    }),
    ...(oldest === undefined ? {} : { oldest: toWire(oldest) }),
    ...(newest === undefined ? {} : { newest: toWire(newest) }),
  };
};

export const series: ConsoleHandler = async (core, request, context): Promise<SeriesResponse> => {
  const fields = new Fields(request);
  const after = fields.number("after", { least: 0, most: Number.MAX_SAFE_INTEGER, otherwise: 0 });
  const names = fields.has("names") ? fields.list("names", REQUESTED_MAX) : undefined;
  fields.end();
  const { member, memory } = core;
  member.requireServing(context, { learnerMay: true, healingMay: true });
  await member.access.requireUser(context);
  return { revision: String(member.state.store.revision), ...(memory?.()?.series(after, names) ?? { everyMs: 0, times: [], series: {} }) };
};
