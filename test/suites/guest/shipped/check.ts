import type { SystemdGuest } from "../systemd-guest.ts";

/** By title. They run in order, and each continues from the state that the previous one leaves. */
export type Checks = Readonly<Record<string, (guest: SystemdGuest) => Promise<void>>>;

/** A shell loop that repeats a command until it succeeds. The guest's time limit ends it. */
export function retried(command: string): string {
  return `until ${command}; do sleep 3; done`;
}

/** The default of five seconds is too short on an emulated CPU. */
export const TIMEOUTS = "--dial-timeout 2m --command-timeout 2m";
