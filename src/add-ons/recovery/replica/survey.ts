/** Collects the status of the other replicas, with join requests that change nothing. */
import { hasPeers, type JoinResponse, type Responses } from "../../joining/protocol.ts";
import { rankIn } from "../protocol/generation.ts";
import type { Survey } from "../protocol/recovery-step.ts";
import { parseStatus, type ReplicaStatus } from "../protocol/status.ts";
import type { RecoveryContext } from "./context.ts";

export function statusIn(response: JoinResponse): ReplicaStatus | undefined {
  return parseStatus((response as { readonly recovery?: unknown }).recovery);
}

export function learnFrom({ local }: RecoveryContext, responses: Responses): void {
  for (const response of responses.values()) {
    if (response.outcome === "other-service" && local.member === undefined) continue;
    const status = statusIn(response);
    local.learn(status?.generation);
    local.learn(status?.successor);
  }
}

/** Waits for every address, because the slowest one may have the newest data. */
export async function takeSurvey(context: RecoveryContext, moreUrls: readonly string[] = []): Promise<Survey> {
  const { client, local, config, record, replica } = context;
  if (!hasPeers(replica)) return surveyOf(context, new Map(), []);
  const seeds = await client.seeds();
  const peers = local.member?.peers;
  const known = [...(peers?.ids().flatMap((id) => peers.urlsOf(id)) ?? []), ...(record?.store.view?.record?.peerUrls ?? [])];
  const urls = [...new Set([...seeds, ...known, ...moreUrls])].filter((url) => !config.initialAdvertisePeerUrls.includes(url));
  const state = { clusterId: undefined, recovery: local.status() };
  const received = await Promise.all(
    urls.map(async (url) => {
      const responses = await client.send([url], state);
      context.signal.throwIfAborted();
      learnFrom(context, responses);
      return [...responses];
    }),
  );
  return surveyOf(context, new Map(received.flat()), seeds);
}

export function surveyOf(context: RecoveryContext, responses: Responses, seeds: readonly string[]): Survey {
  const own = context.local.status();
  // One replica may respond at several addresses.
  const replicas = new Map([[own.instance, own]]);
  const doubts: string[] = [];
  for (const [url, response] of responses) {
    const status = statusIn(response);
    const doubt = doubtIn(context, response, seeds.includes(url));
    if (doubt !== undefined) doubts.push(`${url}: ${doubt}`);
    else if (status !== undefined && response.outcome !== "other-service") replicas.set(status.instance, status);
  }
  const silent = seeds.filter((url) => responses.get(url)?.outcome === "silent" && !context.config.initialAdvertisePeerUrls.includes(url));
  return { replicas: [...replicas.values()], doubt: doubts.sort()[0], silent: silent.toSorted() };
}

function doubtIn({ record }: RecoveryContext, response: JoinResponse, isSeed: boolean): string | undefined {
  const status = statusIn(response);
  switch (response.outcome) {
    case "self":
    case "invalid":
      return undefined;
    case "silent":
      // Outside the configuration, another secret more likely belongs to a service with a reused
      // address.
      return response.reason === "it is starting" || (isSeed && response.isTls === true) ? response.reason : undefined;
    case "no-cluster":
      return response.founder.restored === undefined ? undefined : "an operator has restored a backup there";
    case "other-service": {
      const current = record?.store.view?.record?.generation;
      if (status === undefined) return isSeed ? response.reason : undefined;
      const isOwn = current !== undefined && status.generation !== undefined && rankIn(current, status.generation.cluster) >= 0;
      return isOwn && status.successor === undefined ? `its cluster still runs, as another service (${response.reason})` : undefined;
    }
    default:
      return status === undefined ? "a member responds that is no replica" : undefined;
  }
}
