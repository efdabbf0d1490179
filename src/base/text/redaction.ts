/**
 * Keeps secrets out of logs, errors and debug pages. A setting is secret by its name. That also
 * covers misspelled variables, and the flags of a program that embeds a member.
 */

const HIDDEN = "***";
/** `--cluster-secret-file` is included, because the secret may be passed in place of the path. */
const SECRET_NAME = /pass(wo?r?d|phrase)?\b|secret|credential|(jwt|access|api|session|discovery)-token|(access|api|private)-key/;
const SECRET_VALUE = /PRIVATE KEY-----|AGE-SECRET-KEY-/i;

/** The value of a flag, variable or option, as output may show it. */
export function shownValue(name: string, value: string): string {
  const words = name.toLowerCase().replaceAll("_", "-");
  if (value !== "" && (SECRET_NAME.test(words) || SECRET_VALUE.test(value))) return HIDDEN;
  if (/user$/.test(words)) return value.replace(/:.*/s, `:${HIDDEN}`);
  return withoutCredentials(value);
}

/** Hides the user, the password and secret parameters of the URLs in a text, even if they are malformed. */
export function withoutCredentials(text: string): string {
  return text
    .replace(/(?<!file|unixs?):\/\/\S*@/gi, `://${HIDDEN}@`)
    .replace(/([?&][\w-]*(?:secret|pass|token|key|signature)[\w-]*=)[^&\s"]*/gi, `$1${HIDDEN}`);
}

/** A command line, with flags as `--name=value` or `--name value`. */
export function shownWords(words: readonly string[]): string[] {
  return words.map((word, at) => {
    const flag = /^--?[\w.-]+$/.test(words[at - 1] ?? "") ? (words[at - 1] as string) : "";
    const [, name, value = ""] = /^(--?[\w.-]+)=(.*)$/s.exec(word) ?? [];
    return shownValue(flag, name === undefined ? word : `${name}=${shownValue(name, value)}`);
  });
}
