/** Kills a client just before or just after a transaction that is one of the steps of a job. */
import type * as api from "../../../src/api/index.ts";
import { utf8Text } from "../../../src/base/bytes/bytes.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import type { FaultRun } from "../../../src/testing/index.ts";

/** Each step is recognized by the keys that it puts (+) and deletes (-). The first match counts. */
const STEPS = {
  move: /\+bookings\//,
  cancellation: /-bookings\//,
  "finish of onGiveUp": /\+released\//,
  takeover: /-\S+\/given-up\//,
  "give-up": /\+\S+\/given-up\//,
  claim: /\+\S+\/active/,
  acknowledgement: /-\S+\/jobs\//,
} as const;

export const CRASH_POINTS = Object.keys(STEPS).flatMap((step) => [`before ${step}`, `after ${step}`]);

function writesIn({ success }: api.TxnRequest): string[] {
  return success.flatMap(({ requestPut, requestDeleteRange, requestTxn }) => {
    if (requestPut !== undefined) return `+${utf8Text(requestPut.key)}`;
    if (requestDeleteRange !== undefined) return `-${utf8Text(requestDeleteRange.key)}`;
    return requestTxn === undefined ? [] : writesIn(requestTxn);
  });
}

/**
 * Closing a client is a kill. There are none once the faults are over.
 * @param crashes receives the point of the crash
 */
export function crashingClient(run: FaultRun, crashes: Set<string>): EtcdClient {
  const client = run.client();
  const { caller } = client;
  const send = caller.unary.bind(caller) as (...args: unknown[]) => Promise<unknown>;
  const mayCrash = (point: string): void => {
    // Rare steps would otherwise need many more seeds.
    if (run.signal.aborted || client.closed || run.random.below(crashes.has(point) ? 40 : 4) > 0) return;
    crashes.add(point);
    client.close();
  };
  const unary = async (method: unknown, request: object, ...rest: unknown[]): Promise<unknown> => {
    const writes = "success" in request ? writesIn(request as api.TxnRequest).join(" ") : "";
    const step = Object.entries(STEPS).find(([, pattern]) => pattern.test(writes))?.[0];
    if (step !== undefined) mayCrash(`before ${step}`);
    const response = await send(method, request, ...rest);
    if (step !== undefined) mayCrash(`after ${step}`);
    // A dead process does not see the response.
    return client.closed ? send(method, request, ...rest) : response;
  };
  Object.assign(caller, { unary });
  return client;
}
