/** Derives the console's paths from the prefix that an app mounts it at. */

/**
 * The paths that serve the console, relative to `prefix`. An app that mounts it at the documented
 * address `/holdfast/console` gets it there too. Any other `/console` may have the app's routes.
 */
export function rootsBelow(prefix: string): readonly string[] {
  return /\/holdfast\/console\/?$/.test(prefix) ? ["/console", ""] : ["/console"];
}

/** The message for a request below `prefix` that has missed the console. */
export function whereItIs(prefix: string): string {
  return `The holdfast console is at ${prefix}/console/, because it adds /console/ to the path that it is mounted at.`;
}
