/** Settings that no longer exist. Ignoring one would silently change what a disaster does. */

const STEPS: Readonly<Record<string, string>> = {
  backuprestore:
    "Remove it. Before a first deployment, run `holdfastutl init BACKUP_URL`. For an automatic restore, " +
    "replicas set ephemeral (after a clean stop) or failover (after a crash)",
  backupadopt: "Remove it. To take the backup of another service over, run `holdfastutl recover BACKUP_URL --take-over`",
  shrinkonclose: "Set ephemeral instead: true if the disks do not outlive their replicas, and false if they do",
};

/** The error for a removed flag, variable, file key or option, in any of their spellings. */
export function removalOf(name: string): string | undefined {
  const key = name.replace(/^(ETCD|HOLDFAST)_|[-_]/g, "").toLowerCase();
  return Object.hasOwn(STEPS, key) ? `${name} no longer exists. ${STEPS[key]}` : undefined;
}
