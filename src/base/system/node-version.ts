/**
 * The oldest Node that runs holdfast. An older one would start a member, and fail much later at the
 * first call that it lacks. This file must therefore run on any Node, and import nothing.
 */
export const NODE_REQUIRED = "26.15.0";

/** Says what to do if this Node is too old. Bun and Deno claim Node versions of their own. */
export function oldNodeMessage(): string | undefined {
  const { node, bun, deno } = process.versions;
  if (bun !== undefined || deno !== undefined) return undefined;
  const [found, required] = [node, NODE_REQUIRED].map((version) => version.replace(/\d+/g, (part) => part.padStart(4, "0")));
  return (found as string) < (required as string) ? `holdfast needs Node ${NODE_REQUIRED} or newer, but this is Node ${node}.` : undefined;
}

/** For a command, before it loads anything else. */
export function exitOnOldNode(): void {
  const message = oldNodeMessage();
  if (message === undefined) return;
  console.error(message);
  process.exit(1);
}
