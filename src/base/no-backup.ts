/** The value of `--backup-url` with which an operator removes the backup that a store remembers. */
export const NO_BACKUP = "none";
