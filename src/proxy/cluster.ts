/**
 * The proxy's Cluster service. MemberList returns proxies instead of members, so that clients which
 * sync their endpoints keep using a proxy. It lists all proxies registered under the resolver
 * prefix, or else only this one. Membership changes are forwarded to the cluster.
 */
import * as api from "../api/index.ts";
import type { Services } from "../server/index.ts";
import type { Upstream } from "./upstream.ts";

/** A proxy as its clients see it. */
export interface ProxyMember {
  readonly name: string;
  readonly address: string;
}

export interface ClusterParts {
  readonly upstream: Upstream;
  /** If undefined, the proxy advertises no URL and MemberList returns the real members. */
  readonly self: ProxyMember | undefined;
  /** Returns the currently registered proxies. */
  readonly registered: () => readonly ProxyMember[];
}

export function createClusterProxy({ upstream, self, registered }: ClusterParts): Services["cluster"] {
  return {
    memberAdd: (request, context) => upstream.call(api.ClusterService.memberAdd, request, context, "write"),
    memberRemove: (request, context) => upstream.call(api.ClusterService.memberRemove, request, context, "write"),
    memberUpdate: (request, context) => upstream.call(api.ClusterService.memberUpdate, request, context, "write"),
    memberPromote: (request, context) => upstream.call(api.ClusterService.memberPromote, request, context, "write"),
    async memberList(request, context) {
      if (self === undefined) return upstream.call(api.ClusterService.memberList, request, context, "read");
      const known = registered();
      const members = (known.length === 0 ? [self] : known).map(({ name, address }) => api.Member.create({ name, clientUrls: [address] }));
      return api.MemberListResponse.create({ members });
    },
  };
}
