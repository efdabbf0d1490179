/**
 * The join protocol (docs/internals/adr/0017-joining.md), with a folder for each side: `applicant`,
 * `member` and `leader`. `src/add-ons/autopilot` runs the leader's side in its rounds, and attaches
 * all three.
 *
 * Limit: if more than four voters die without resetting their TLS connections, a new process at
 * such an address may not be contacted for about 10 s.
 */
export {
  type Decision,
  type JoinNetwork,
  type JoinRequest,
  type JoinResponse,
  MAX_VOTERS_DEFAULT,
  MEMBERS_MAX,
  MOVE_TO_TLS,
  parseResponse,
  type ReplicaConfig,
} from "./protocol.ts";
export { tokenDigest } from "./service.ts";
