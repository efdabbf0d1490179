import { TIER } from "../tiers/tiers.ts";

/** Tests that prove by quantity run all their cases in the release check, and a tenth otherwise. */
export const IS_FULL = TIER === "full";
const SHARE = IS_FULL ? 1 : 0.1;

/** Of seeds, steps or rounds, of which `full` are the whole. */
export function amount(full: number): number {
  return Math.ceil(full * SHARE);
}

/** Numbered from 1. */
export function seeds(full: number): number[] {
  return Array.from({ length: amount(full) }, (_, i) => i + 1);
}

/**
 * From one place to the next, where each is tried: all of them, or a share in which every bit and
 * every place within a word has its turn.
 */
export const STRIDE = IS_FULL ? 1 : 23;

/** Of cases that resemble each other, `npm test` runs every third. */
export function someOf<Case>(cases: readonly Case[]): Case[] {
  return cases.filter((_, i) => TIER !== "fast" || i % 3 === 0);
}
