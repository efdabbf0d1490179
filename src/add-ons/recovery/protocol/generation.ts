/**
 * Identifies and orders the generations of a service. A generation is one cluster of a service. A
 * recovery founds the next one, which names the clusters that it replaces. Only that list orders
 * generations, so a cluster never yields to an unrelated one.
 */

export interface Generation {
  /** For operators. The first one is 1. */
  readonly number: number;
  /**
   * A digest of the cluster ID. Once the history identity is known, a hyphen and its digest follow,
   * because `--force-new-cluster` and an offline restore can repeat a cluster ID.
   */
  readonly cluster: string;
  /** Oldest first. */
  readonly replaces: readonly string[];
}

/** A volume from an even earlier generation counts as an unrelated cluster. */
const REPLACED_MAX = 64;

export function isSameCluster(a: string, b: string): boolean {
  return a.startsWith(b) || b.startsWith(a);
}

/** The part of a cluster's name that its timelines have, once it is known. */
export function historyIn(cluster: string): string | undefined {
  return cluster.split("-")[1];
}

export function replaces(generation: Generation, cluster: string): boolean {
  return generation.replaces.some((one) => isSameCluster(one, cluster));
}

/** Greater for a later cluster. -1 for one that is neither `current` nor replaced by it. */
export function rankIn(current: Generation, cluster: string): number {
  return [...current.replaces, current.cluster].findLastIndex((one) => isSameCluster(one, cluster));
}

/** The last successor of `first` among `others`, or else `first`. */
export function latestOf(first: Generation, others: readonly (Generation | undefined)[]): Generation {
  return others.reduce<Generation>((latest, one) => (one !== undefined && replaces(one, latest.cluster) ? one : latest), first);
}

export function nextGeneration(previous: Generation | undefined, cluster: string): Generation {
  const replaced = previous === undefined ? [] : [...previous.replaces, previous.cluster];
  return { number: (previous?.number ?? 0) + 1, cluster, replaces: replaced.slice(-REPLACED_MAX) };
}

/** `own`, with the number and the replaced clusters that `other` knows of. */
export function mergeGenerations(own: Generation, other: Generation): Generation {
  const replaced = [...other.replaces.filter((one) => rankIn(own, one) < 0), ...own.replaces];
  return { number: Math.max(own.number, other.number), cluster: own.cluster, replaces: replaced.slice(-REPLACED_MAX) };
}

export function isGeneration(value: unknown): value is Generation {
  const { number, cluster, replaces: replaced } = (value ?? {}) as Generation;
  const isCluster = (one: unknown): boolean => typeof one === "string" && /^[0-9a-f]{8}(-\w{1,8})?$/.test(one);
  return Number.isSafeInteger(number) && Array.isArray(replaced) && [cluster, ...replaced].every(isCluster);
}
