/** Finds the command that a waiting member prints, so that a test runs exactly that. */

/** The words after `holdfastutl` in the last command that begins with `name`. */
export function printedCommand(output: string, name: string): string[] | undefined {
  const command = output.match(new RegExp(`(?<=holdfastutl )${name} [^;"\\\\\`\\n]*`, "g"))?.at(-1);
  return command?.match(/'[^']*'|\S+/g)?.map((word) => word.replaceAll("'", ""));
}
