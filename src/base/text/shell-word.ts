/** For messages that name a command: what can be pasted into a shell. */

/** Quotes `text`, if necessary, as one POSIX shell word. */
export function shellWord(text: string): string {
  return /^[\w./:=@%+,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
