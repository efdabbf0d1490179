/** Derives the members and their IDs from `--initial-cluster`. */

import type { MemberRecord } from "../../api/member-change.ts";
import { hexId } from "../../base/ids.ts";
import { type AdvertisedUrlsOptions, inOneSpelling, withAddresses } from "../config/advertised-urls.ts";
import type { ServerConfig } from "../config/config.ts";
import { memberIdOf } from "../config/ids.ts";
import { BootstrapError } from "../failures/bootstrap-error.ts";
import type { RemoteMembers } from "./running-members.ts";

/** Members of `initial-cluster` with the ids they get in a new cluster. */
function initialMembers(config: ServerConfig): MemberRecord[] {
  return config.initialCluster.map(({ name, urls }) => ({
    id: memberIdOf(urls, config.initialClusterToken),
    name,
    peerUrls: [...urls].sort(),
    clientUrls: [],
    isLearner: false,
  }));
}

/** {@link initialMembers}, checked. */
export function configuredMembers(config: ServerConfig): MemberRecord[] {
  const members = initialMembers(config);
  const seen = new Set<string>();
  for (const url of members.flatMap((member) => member.peerUrls)) {
    if (seen.has(url)) throw new BootstrapError(`initial cluster ${initialClusterText(config)} has duplicate url`);
    seen.add(url);
  }
  return members;
}

function initialClusterText(config: ServerConfig): string {
  return config.initialCluster.flatMap(({ name, urls }) => urls.map((url) => `${name}=${url}`)).join(",");
}

export function ownEntry(config: ServerConfig, members: readonly MemberRecord[]): MemberRecord {
  const own = members.find((member) => member.name === config.name);
  if (own === undefined) throw new BootstrapError(`couldn't find local name "${config.name}" in the initial cluster configuration`);
  return own;
}

/**
 * The configured members take over the ids of the running ones with the same URLs; the lists must
 * be equally long. A host name and its address count as equal.
 */
export async function matchMembers(
  configured: readonly MemberRecord[],
  remote: RemoteMembers,
  lookup: AdvertisedUrlsOptions,
): Promise<MemberRecord[]> {
  const describe = (): string => {
    const list = remote.members.map((member) => `${hexId(member.id)}=${member.peerUrls.join(",")}`).join(" ");
    return `error validating peerURLs {ClusterID:${hexId(remote.clusterId)} Members:[${list}] RemovedMemberIDs:[]}`;
  };
  if (configured.length !== remote.members.length) throw new BootstrapError(`${describe()}: member count is unequal`);
  // Only URLs that differ are resolved, because a member that is down may have no DNS record.
  const keysOf = (members: readonly MemberRecord[], others: readonly MemberRecord[]): Promise<string[]> => {
    const literal = others.map(({ peerUrls }) => urlsKey(peerUrls));
    return Promise.all(
      members.map(async ({ peerUrls }) => urlsKey(literal.includes(urlsKey(peerUrls)) ? peerUrls : await withAddresses(peerUrls, lookup))),
    );
  };
  const [configuredKeys, remoteKeys] = await Promise.all([keysOf(configured, remote.members), keysOf(remote.members, configured)]);
  const unmatched = new Set(configured);
  return remote.members.map((member, at) => {
    const urls = [...member.peerUrls].sort();
    const match = configured.find((one, index) => unmatched.has(one) && configuredKeys[index] === remoteKeys[at]);
    if (match === undefined) {
      throw new BootstrapError(`${describe()}: PeerURLs: no match found for existing member (${hexId(member.id)}, [${urls.join(" ")}])`);
    }
    unmatched.delete(match);
    return { ...member, name: match.name };
  });
}

function urlsKey(urls: readonly string[]): string {
  return urls.map(inOneSpelling).sort().join();
}
