/**
 * `POST /members/standby` on the peer port: a process requests to be added as a standby. It repeats
 * the request until it is admitted or rejected. The format is in docs/internals/formats.md.
 */
import type { Clock } from "../../base/clock.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { ServerConfig } from "../config.ts";
import type { IdentityJson } from "../start/identity-file.ts";

export interface StandbyRequest {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Present if the process has the data of a member. The ids are hexadecimal. */
  readonly previous?: { readonly memberId: string; readonly clusterId: string; readonly commitIndex: LogIndex; readonly stamp: string };
}

export type StandbyResponse =
  | { readonly outcome: "admitted"; readonly identity: IdentityJson }
  | { readonly outcome: "rejected"; readonly reason: string }
  /** `peerUrls` are those of the current members. */
  | { readonly outcome: "wait"; readonly reason: string; readonly fromLeader: boolean; readonly peerUrls: readonly string[] };

/**
 * Posts the JSON to a peer URL and resolves to the response's JSON. Resolves to "unsupported" if
 * that member does not run autopilot, and to undefined without a response. Rejects only when this
 * member is closed.
 */
export type PostStandby = (url: string, json: string, timeoutMs: number) => Promise<string | undefined>;

const TIMEOUT_MS = 2000;
const LOG_EVERY_MS = 60_000;

export interface StandbyClientOptions {
  readonly config: Pick<ServerConfig, "name" | "initialAdvertisePeerUrls" | "initialCluster" | "electionMs">;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
  readonly post: PostStandby;
}

export class StandbyClient {
  readonly #options: StandbyClientOptions;
  /** From the latest responses, because the configured members may all have been replaced. */
  #learnedUrls: readonly string[] = [];
  #logged: { readonly reason: string; readonly atMs: number } | undefined;

  constructor(options: StandbyClientOptions) {
    this.#options = options;
  }

  /** Sends the request once to every known member, and returns the most decisive response. */
  async request(knownUrls: readonly string[], previous?: StandbyRequest["previous"]): Promise<StandbyResponse | "unsupported" | undefined> {
    const { config, post } = this.#options;
    const own = config.initialAdvertisePeerUrls;
    const urls = new Set([...knownUrls, ...config.initialCluster.flatMap((member) => member.urls), ...this.#learnedUrls]);
    const json = JSON.stringify({ name: config.name, peerUrls: own, previous });
    const timeoutMs = Math.max(TIMEOUT_MS, config.electionMs);
    const texts = await Promise.all([...urls].filter((url) => !own.includes(url)).map((url) => post(url, json, timeoutMs)));
    const responses = texts.flatMap(parseResponse);
    const waits = responses.filter((response) => response.outcome === "wait");
    if (waits.length > 0) this.#learnedUrls = waits.flatMap(({ peerUrls }) => peerUrls);
    return (
      responses.find(({ outcome }) => outcome === "admitted") ??
      responses.find(({ outcome }) => outcome === "rejected") ??
      waits.find(({ fromLeader }) => fromLeader) ??
      waits[0] ??
      (texts.includes("unsupported") ? "unsupported" : undefined)
    );
  }

  /** Logs a new reason immediately, and the same one once a minute. */
  logWaiting(reason: string): void {
    const { clock, logger } = this.#options;
    const atMs = clock.monotonicMs();
    if (this.#logged?.reason === reason && atMs - this.#logged.atMs < LOG_EVERY_MS) return;
    this.#logged = { reason, atMs };
    logger.warn({ reason }, "waiting to join the cluster as a standby");
  }
}

/** A URL that is configured by mistake can respond with anything. */
function parseResponse(text: string | undefined): StandbyResponse[] {
  try {
    const response = JSON.parse(text ?? "") as StandbyResponse;
    return ["admitted", "rejected", "wait"].includes(response.outcome) ? [response] : [];
  } catch {
    return [];
  }
}
