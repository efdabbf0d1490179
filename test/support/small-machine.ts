import type { ServerKind } from "./server-process.ts";

/**
 * Shows the process a machine with this much memory, in a private mount namespace. Node and holdfast
 * then size themselves as in such a container. Nothing enforces the limit, so the caller measures.
 */
export function onSmallMachine(kind: ServerKind, mebibytes: number): ServerKind {
  const script = `f=$(mktemp) && echo "MemTotal: ${mebibytes * 1024} kB" > "$f" && mount --bind "$f" /proc/meminfo && rm "$f" && exec "$@"`;
  return { name: kind.name, command: ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh", ...kind.command] };
}
