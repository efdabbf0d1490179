/** Names the members that are down. A sign-in needs a quorum, so this must work without one. */
import { about } from "../member/about.ts";
import { texts } from "./texts.ts";

export function Unreachable() {
  const { member, unreachable, auth } = about.value ?? {};
  if (member === undefined || unreachable === undefined || auth?.enabled !== true || auth.user !== undefined) return null;
  return (
    <p class="trouble" role="status">
      {texts.noSignIn} {unreachable.length > 0 && texts.cannotReach(member.name, unreachable)}
    </p>
  );
}
