/**
 * The steps that an argument of `.ci/run` selects: one by its name, or with `A..B` those from A up
 * to the one before B. Either end may be left out. The result is empty if a name is unknown.
 */
export function selectSteps(names: readonly string[], argument: string): readonly string[] {
  if (!argument.includes("..")) return names.filter((name) => name === argument);
  const [from = "", before = ""] = argument.split(/\.\.(.*)/);
  const start = from === "" ? 0 : names.indexOf(from);
  const end = before === "" ? names.length : names.indexOf(before);
  return start < 0 || end < 0 ? [] : names.slice(start, end);
}
