/** `POST /members/standby`, the join request of release 0.3.0, in terms of the join protocol. */
import type { LogIndex } from "../../base/ids.ts";
import type { IdentityJson } from "../../server/directory/identity-file.ts";
import { type Decision, type JoinRequest, type JoinResponse, parseRequest } from "./protocol.ts";

interface StandbyRequest {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly previous?: { readonly memberId: string; readonly clusterId: string; readonly commitIndex: LogIndex; readonly stamp: string };
}

type StandbyResponse =
  | { readonly outcome: "admitted"; readonly identity: IdentityJson }
  | { readonly outcome: "rejected"; readonly reason: string }
  | { readonly outcome: "wait"; readonly reason: string; readonly fromLeader: boolean; readonly peerUrls: readonly string[] };

export function serveStandby(json: string, clusterId: string, respond: (request: JoinRequest) => JoinResponse): StandbyResponse {
  const request = fromStandbyRequest(json, clusterId);
  if (typeof request === "string") return { outcome: "rejected", reason: `invalid standby request: ${request}` };
  const response = respond(request);
  if (!("cluster" in response)) return { outcome: "rejected", reason: "cluster ID mismatch" };
  if (response.outcome === "join") return { outcome: "admitted", identity: response.identity };
  // After a rejection, a replica of that release moves its data aside and joins anyway.
  if (response.outcome === "reject" && response.isForked !== true) return { outcome: "rejected", reason: response.reason };
  const { fromLeader, peerUrls } = response.cluster;
  return { outcome: "wait", reason: "reason" in response ? response.reason : "this member has not been removed", fromLeader, peerUrls };
}

function fromStandbyRequest(json: string, clusterId: string): JoinRequest | string {
  try {
    const { name, peerUrls, previous } = JSON.parse(json) as StandbyRequest;
    const member = previous === undefined ? undefined : { id: previous.memberId, commitIndex: previous.commitIndex, stamp: previous.stamp };
    return parseRequest(
      JSON.stringify({ name, peerUrls, instance: "", isStandby: true, clusterId: previous?.clusterId ?? clusterId, member }),
    );
  } catch {
    return "it is not a JSON object of the expected form";
  }
}

export function toStandbyRequest({ name, peerUrls, clusterId, member }: JoinRequest): string {
  const previous = member && { memberId: member.id, clusterId, commitIndex: member.commitIndex, stamp: member.stamp };
  return JSON.stringify({ name, peerUrls, previous });
}

export function fromStandbyResponse(json: string): Decision & { readonly fromLeader: boolean } {
  const response = JSON.parse(json) as StandbyResponse;
  if (response.outcome === "admitted") return { outcome: "join", identity: response.identity, fromLeader: true };
  if (response.outcome === "rejected") return { outcome: "reject", reason: response.reason, fromLeader: false };
  return { outcome: "wait", reason: response.reason, fromLeader: response.fromLeader };
}
