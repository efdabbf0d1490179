/** Advice for a member that runs but rejects requests. Only the error's text reaches a client. */

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/is out of space/, "Free space on its disk, or enlarge the volume, but delete none of its files. It then resumes by itself."],
  [/is out of file descriptors/, "Raise its limit of open files, or stop the client that leaks connections. It then resumes by itself."],
  [/is being healed|has just joined|restarting to repair/, "Keep it running. It recovers by itself while the other members have a quorum."],
  [/file.* was deleted/, "Do not stop it. Save a snapshot to another disk. It repairs itself once it has a quorum and disk space."],
  [/the disk failed a read/, "It retries by itself. Check the kernel's log for disk errors."],
  [/no lease on the cluster record/, "Repair the access to the bucket. It then resumes by itself."],
  [/backup belongs to another store/, "Decide which store has the right data, and take one of the steps that its log names."],
  [/waits to be accepted/, "Its log says why. If the bucket fails, repair the access to it. It then resumes by itself."],
  [/restarting as a standby|a recovery replaced/, "Keep it running. It rejoins by itself."],
];

/** Undefined for any other error. */
export function adviceForOutage(error: string | undefined): string | undefined {
  return ADVICE.find(([pattern]) => pattern.test(error ?? ""))?.[1];
}
