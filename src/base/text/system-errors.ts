/**
 * System error texts as Go words them, so that operators find the same search results as for etcd.
 */
export const SYSTEM_TEXTS: Readonly<Record<string, string>> = {
  EACCES: "permission denied",
  EADDRINUSE: "address already in use",
  EADDRNOTAVAIL: "cannot assign requested address",
  EISDIR: "is a directory",
  ENOENT: "no such file or directory",
  ENOTDIR: "not a directory",
};

/** Why a file could not be opened. */
export function systemText(error: unknown, path: string): string {
  const { code } = error as { code?: string };
  const reason = code === undefined ? undefined : SYSTEM_TEXTS[code];
  if (reason === undefined) return (error as Error).message;
  return `${code === "EISDIR" ? "read" : "open"} ${path}: ${reason}`;
}
