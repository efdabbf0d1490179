/**
 * The released commits, oldest first. Each has its stored data in `data/<commit>`, and the newest
 * has its interfaces in `surface/<commit>`.
 */
export const RELEASES = [
  "0bc424f",
  "5de6f9a",
  "8cbfb4d1",
  "e1b1365a",
  "fc63867c",
  "f2ac547e",
  "886ff241",
  "c3d26bd7",
  "751ee3bc",
  "d8c02c56",
] as const;

export type Release = (typeof RELEASES)[number];

export const NEWEST_RELEASE = RELEASES.at(-1) as Release;

/** The release that runs beside this build in rolling upgrades. It may not be recorded yet. */
export const PREVIOUS_RELEASE = "d8c02c56";

/** That release and all later ones. */
export function releasesFrom(first: Release): Release[] {
  return RELEASES.slice(RELEASES.indexOf(first));
}
