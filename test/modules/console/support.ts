/** The calls of the console's page, as the member answers them, in the words of the contract. */

import { consoleServiceOf } from "../../../src/console/server/index.ts";
import type { ConsoleCall, ConsoleCalls } from "../../../src/console/ui/contract.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import type { CallContext } from "../../../src/server/calls/services.contract.ts";

export type CallConsole = <Name extends ConsoleCall>(
  name: Name,
  request: ConsoleCalls[Name][0],
  context?: CallContext,
) => Promise<ConsoleCalls[Name][1]>;

export function consoleOf(server: EtcdServer): CallConsole {
  return async (name, request, context = {}) => {
    const service = await consoleServiceOf(server.server);
    // As it comes over HTTP.
    const answer = await service.call(name, JSON.parse(JSON.stringify(request)), { caller: "test", ...context });
    return JSON.parse(JSON.stringify(answer));
  };
}

export const b64 = (text: string): string => Buffer.from(text, "latin1").toString("base64");
export const text = (bytes: string): string => Buffer.from(bytes, "base64").toString("latin1");

/** The reason of a refusal. */
export async function refusal(answer: Promise<unknown>): Promise<string> {
  return answer.then(
    () => "answered",
    (error: unknown) => (error as { reason: string }).reason,
  );
}

/** All pages of an answer, each with a `next`. */
export async function allPages<Answer extends { readonly next?: string }>(
  page: (from: string | undefined) => Promise<Answer>,
): Promise<Answer[]> {
  const pages: Answer[] = [];
  for (let from: string | undefined; ;) {
    const answer = await page(from);
    pages.push(answer);
    from = answer.next;
    if (from === undefined) return pages;
  }
}
