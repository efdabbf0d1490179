/** Recognizes a member whose release is too old to run beside this one. */
import { OLDEST_PEER_RELEASE } from "../../base/system/build-info.ts";

export const OLD_RELEASE_ADVICE = `A rolling upgrade must start from ${OLDEST_PEER_RELEASE}. Upgrade that member now, or run ${OLDEST_PEER_RELEASE} on all members first.`;

/** `release` is that of the member's vitals. etcd has none. */
export function isOldRelease(release: string | undefined): boolean {
  return release !== undefined && rankOf(release) < rankOf(OLDEST_PEER_RELEASE);
}

/** Not `localeCompare`, whose first call blocks the event loop for 20 ms. */
function rankOf(release: string): number {
  const [major = 0, minor = 0, patch = 0] = release.split(".").map((part) => Number.parseInt(part, 10));
  return (major * 1000 + minor) * 1000 + patch;
}
