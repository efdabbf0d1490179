/** The search for the largest cluster that a server holds. */

const SMALLEST = 125;
const LARGEST = 1_024_000;
/** Three bisections of a factor of two leave an interval of 9 %. */
const BISECTIONS = 3;

/**
 * Doubles or halves the size until the outcome changes, and then bisects. Returns the largest size
 * that held, or 0. A size that fails before the bisection gets a second attempt, because one stall
 * of the disk would otherwise halve the result.
 */
export async function largestSize(first: number, holds: (nodes: number) => Promise<boolean>): Promise<number> {
  let [good, bad] = [0, Infinity];
  let nodes = first;
  while (good === 0 || bad === Infinity) {
    if (nodes < SMALLEST || nodes > LARGEST) return good;
    if ((await holds(nodes)) || (await holds(nodes))) [good, nodes] = [nodes, nodes * 2];
    else [bad, nodes] = [nodes, Math.floor(nodes / 2)];
  }
  for (let step = 0; step < BISECTIONS; step += 1) {
    nodes = Math.round(Math.sqrt(good * bad));
    if (await holds(nodes)) good = nodes;
    else bad = nodes;
  }
  return good;
}
