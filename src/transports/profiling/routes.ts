/** The routes below `/debug/pprof/`. The profiler is loaded on first use. */
import type { FastifyInstance } from "fastify";
import type { Clock } from "../../base/clock.ts";
import { queryOf, sendRedirect, wildcardOf } from "../http/replies.ts";
import type { ProfilePages } from "./pages.ts";

export async function profilingRoutes(app: FastifyInstance, { clock }: { readonly clock: Clock }): Promise<void> {
  let pages: Promise<ProfilePages> | undefined;
  app.all("/debug/pprof", (_request, reply) => sendRedirect(reply, "/debug/pprof/"));
  app.all("/debug/pprof/*", async (request, reply) => {
    pages ??= import("./pages.ts").then(({ ProfilePages: Pages }) => new Pages(clock));
    return (await pages).serve(wildcardOf(request), queryOf(request), reply);
  });
}
