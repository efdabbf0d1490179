/** The value of `--backup-url` with which an operator removes the backup that a store remembers. */
export const NO_BACKUP = "none";

export const LACKS_BACKUP = `the cluster has a backup, and this member has none; set --backup-url to its URL, or to "${NO_BACKUP}" to remove it`;
