/** Finds the name that was probably meant by a mistyped one. */

const DISTANCE_MAX = 2;

/** Ignores case, dashes and underscores. Also finds a name that only adds a unit, such as `Ms`. */
export function closestName(typed: string, names: readonly string[]): string | undefined {
  const plain = (name: string): string => name.toLowerCase().replace(/[-_]/g, "");
  const distanceOf = (name: string): number => editDistance(plain(typed), plain(name));
  const [closest] = [...names].sort((a, b) => distanceOf(a) - distanceOf(b));
  return closest !== undefined && distanceOf(closest) <= DISTANCE_MAX ? closest : undefined;
}

/** The Levenshtein distance. */
export function editDistance(a: string, b: string): number {
  if (a.length > 100) return Number.POSITIVE_INFINITY;
  let before = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i += 1) {
    const row = [i];
    for (let j = 1; j <= b.length; j += 1) {
      const change = (before[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1);
      row.push(Math.min(change, (before[j] as number) + 1, (row[j - 1] as number) + 1));
    }
    before = row;
  }
  return before[b.length] as number;
}
