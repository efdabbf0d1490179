/** The `queue` call: a queue's counts, and one page of its jobs in one state. */

import { countsOf } from "../../../../add-ons/jobs/index.ts";
import type { KeyString } from "../../../../base/bytes/bytes.ts";
import { JOB_LISTS, type QueueResponse } from "../../../ui/contract.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { Fields } from "../request.ts";
import { newestDead } from "./newest-dead.ts";
import { layoutIn, rangeOf, statusOf, withQueue } from "./queue-view.ts";

export const queue: ConsoleHandler = async (core, request, context): Promise<QueueResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const state = fields.choice("state", JOB_LISTS);
  const rank = fields.number("rank", { least: 0, most: Number.MAX_SAFE_INTEGER, otherwise: 0 });
  const limit = fields.number("limit", { least: 0, most: 50, otherwise: 20 });
  const order = fields.text("order") === undefined ? "key" : fields.choice("order", ["key", "newest"]);
  fields.end();
  return withQueue(core, context, layout, async (view) => ({
    exists: view.browser.countNow(...rangeOf(layout.prefix)) > 0,
    counts: countsOf(view.browser, layout.prefix as KeyString, view.nowMs),
    ...statusOf(view.browser, layout),
    jobs: await view.rows(
      await (state === "dead" && order === "newest"
        ? newestDead(core.member.state.store, view, rank, limit)
        : view.page(state, rank, limit)),
    ),
  }));
};
