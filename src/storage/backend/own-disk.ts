import { statfsSync } from "node:fs";

/** Linux's magic numbers of local file systems. */
const UNSHARED = {
  ext: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  tmpfs: 0x01021994,
  overlay: 0x794c7630,
};

/** False for a network file system, and when the type is unknown. */
export function isOnOwnDisk(path: string): boolean {
  try {
    return process.platform === "linux" && Object.values(UNSHARED).includes(statfsSync(path).type);
  } catch {
    return false;
  }
}
