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

const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/**
 * The steps, beginning at one that the number chooses. Consecutive numbers begin far apart, so a
 * few short runs cover all steps, and each step is eventually the first.
 */
export function rotate(names: readonly string[], rotation: number): string[] {
  const first = Math.floor(((rotation * GOLDEN_RATIO) % 1) * names.length);
  return [...names.slice(first), ...names.slice(0, first)];
}
