/**
 * Responds to join requests on behalf of a member that does not speak the protocol: etcd, or a
 * member without autopilot. It uses the member API, as an operator would.
 *
 * Such members state no service, so only a list of peers can name their cluster. A replica takes
 * the leadership and the votes from such a member, which closes without notice. Among etcd members
 * no vote is handed over.
 */
import { readFileSync } from "node:fs";
import { type ClusterId, hexId, type MemberId } from "../../../base/ids.ts";
import { grpc } from "../../../client/grpc/index.ts";
import { type ClientTls, type Credentials, createClient, type EtcdClient } from "../../../client/index.ts";
import type { EtcdConfig, ResolvedConfig } from "../../../config/config.ts";
import {
  AnnouncerRemovedError,
  type FetchedCluster,
  type FetchOptions,
  fetchMembers,
  JOIN_PATH,
  postJson,
} from "../../../net/peer/index.ts";
import { identityToJson, idFromHex } from "../../../server/index.ts";
import { type Decision, type JoinRequest, type JoinResponse, parseResponse } from "../index.ts";

export interface MemberApiAccess {
  /** Root's credentials, if authentication is enabled. */
  readonly credentials: Credentials | undefined;
  /** Paths or PEM. Files are read at each use, because certificates are rotated. */
  readonly tls: Readonly<Record<"ca" | "cert" | "key", EtcdConfig["certFile"]>>;
  /** How this member's own client port is secured, which is how the others' are. */
  readonly port: ResolvedConfig["tls"]["client"];
}

const CALL_MS = 5000;
const NO_AUTOPILOT = "the members of --initial-cluster do not run with --autopilot";

export class UnmanagedCluster {
  readonly #access: MemberApiAccess | undefined;
  #isChanging = false;
  #admission: Extract<Decision, { outcome: "join" }> | undefined;

  /** Without `access`, the member API is not used. */
  constructor(access: MemberApiAccess | undefined) {
    this.#access = access;
  }

  /** @throws if no member responds at `url` */
  async respond(url: string, request: JoinRequest, options: FetchOptions): Promise<JoinResponse> {
    const { found, isRemoved } = await fetchAsMember(url, request, options);
    const id = hexId(found.clusterId);
    if (request.clusterId !== undefined && request.clusterId !== id) return { outcome: "other-service", reason: `it is in cluster ${id}` };
    const voterUrls = found.members.flatMap(({ isLearner, peerUrls }) => (isLearner ? [] : peerUrls));
    const cluster = { id, peerUrls: voterUrls, fromLeader: false, unchecked: true as const };
    if (request.clusterId === undefined) return { ...wait("the leader has not responded"), cluster };
    if (request.restored !== undefined) return { ...wait("this member was restored from a backup, but its cluster is running"), cluster };
    if (request.member !== undefined && !isRemoved) return { ...(await this.#decideOnMember(found, request, options)), cluster };
    if (request.member?.intent !== undefined) return { outcome: "stop", term: 0, hasLeft: true, cluster };
    if (this.#access !== undefined && !isRemoved) return { ...(await this.addAsRoot(url, request, options)), cluster };
    const reason = isRemoved ? "this member was removed, and its cluster cannot check its data; empty its data directory" : NO_AUTOPILOT;
    return { outcome: "wait", reason, isUnsupported: true, cluster };
  }

  async addAsRoot(url: string, request: JoinRequest, options: FetchOptions): Promise<Decision> {
    const { peerUrls } = request;
    const { signal } = options;
    const found = await fetchMembers(url, options);
    const isOwn = (member: { readonly peerUrls: readonly string[] }): boolean => member.peerUrls.some((one) => peerUrls.includes(one));
    return this.#change(
      found.members.filter((member) => !isOwn(member)),
      async ({ cluster }) => {
        const holder = (await cluster.members({ signal })).find(isOwn);
        if (holder !== undefined && hexId(holder.id as MemberId) === this.#admission?.identity.memberId) return this.#admission;
        if (holder !== undefined && !(await runsAtOwnUrl(request, options))) {
          return wait(`member ${holder.name} has this peer URL, and this process does not respond there`);
        }
        if (holder !== undefined) await cluster.removeMember(holder.id, { signal });
        const added = await cluster.addMember({ peerUrls, isLearner: true }, { signal });
        const members = added.members.map((member) => ({ ...member, id: member.id as MemberId }));
        const memberId = added.member?.id as MemberId;
        this.#admission = { outcome: "join", identity: identityToJson({ memberId, clusterId: found.clusterId, members }), byLog: true };
        return this.#admission;
      },
    );
  }

  async #decideOnMember({ members }: FetchedCluster, { member }: JoinRequest, { signal }: FetchOptions): Promise<Decision> {
    const own = members.find(({ id }) => hexId(id) === member?.id);
    if (member?.intent === "close") return { outcome: "stop", term: 0, hasLeft: false };
    if (own === undefined) return wait("the leader has not responded");
    if (member?.intent === undefined && !(own.isLearner && member?.awaitsVote === true)) return { outcome: "resume" };
    return this.#change(
      members.filter((one) => one !== own),
      async ({ cluster }) => {
        if (member?.intent === "leave")
          return cluster.removeMember(own.id, { signal }).then(() => ({ outcome: "stop", term: 0, hasLeft: true }));
        await cluster.promoteMember(own.id, { signal });
        return wait("this member is being promoted");
      },
    );
  }

  /** One at a time, because a round sends its request to every member. */
  async #change(members: FetchedCluster["members"], act: (client: EtcdClient) => Promise<Decision>): Promise<Decision> {
    const endpoints = members.flatMap(({ clientUrls }) => clientUrls);
    if (this.#access === undefined || endpoints.length === 0) return wait("no member has published its client URLs");
    const { credentials } = this.#access;
    const tls = await tlsOf(this.#access);
    if (this.#isChanging) throw new Error("another member has the same request");
    const client = createClient({ endpoints, transport: grpc(), timeoutMs: CALL_MS, tls, credentials });
    this.#isChanging = true;
    try {
      return await act(client);
    } catch (error) {
      return wait(`the cluster has rejected the change of its members: ${Error.isError(error) ? error.message : error}`);
    } finally {
      this.#isChanging = false;
      client.close();
    }
  }
}

/** A member announces its address with the request, and learns of its removal. */
async function fetchAsMember(
  url: string,
  request: JoinRequest,
  options: FetchOptions,
): Promise<{ found: FetchedCluster; isRemoved: boolean }> {
  const { member, clusterId, peerUrls } = request;
  const announcement = member && { clusterId: BigInt(`0x${clusterId}`) as ClusterId, memberId: idFromHex(member.id), peerUrls };
  try {
    const found = await fetchMembers(url, { ...options, announcement });
    // etcd ignores the announcement.
    const isUnlisted = member !== undefined && member.commitIndex > 0 && !found.members.some(({ id }) => hexId(id) === member.id);
    return { found, isRemoved: isUnlisted };
  } catch (error) {
    if (error instanceof AnnouncerRemovedError) return { found: await fetchMembers(url, options), isRemoved: true };
    throw error;
  }
}

async function runsAtOwnUrl(request: JoinRequest, options: FetchOptions): Promise<boolean> {
  const json = await postJson(request.peerUrls[0] ?? "", JOIN_PATH, JSON.stringify(request), options);
  return json !== undefined && parseResponse(json).outcome === "self";
}

async function tlsOf({ tls: files, port }: MemberApiAccess): Promise<ClientTls> {
  if (port?.secrets !== undefined)
    return (await import("../../../net/tls/secret/client.ts")).withCertificates({ secrets: port.secrets }, "root");
  return { ca: readPem(files.ca), cert: readPem(files.cert), key: readPem(files.key), rejectUnauthorized: port?.selfSigned !== true };
}

function readPem(source: EtcdConfig["certFile"]): string | Uint8Array | undefined {
  return typeof source === "string" && !source.includes("-----BEGIN") ? readFileSync(source) : source;
}

function wait(reason: string): Decision {
  return { outcome: "wait", reason };
}
