/** Member status shared by all pages, and the state of the write lock. */
import { computed, signal } from "@preact/signals";
import type { AboutResponse } from "../contract.ts";
import { grants } from "./permissions.ts";

const OPEN_MS = 15 * 60_000;

export const about = signal<AboutResponse | undefined>(undefined);
export const hasClientUrl = computed(() => about.value?.withoutClientUrl === undefined);
export const isRoot = computed(() => about.value?.auth.isRoot === true);
export const hasNoSpaceAlarm = computed(() => about.value?.alarms.some(({ alarm }) => alarm === "NOSPACE") === true);
/** The current time in milliseconds, updated every second. All countdowns use it. */
export const now = signal(Date.now());
setInterval(() => {
  now.value = Date.now();
}, 1000);

/** The time until which editing is unlocked in this tab. */
const openUntil = signal(0);
export const unlocked = computed(() => openUntil.value > now.value);
export const unlockedFor = computed(() => Math.max(0, openUntil.value - now.value) / 1000);

export function unlock(): void {
  now.value = Date.now();
  openUntil.value = Date.now() + OPEN_MS;
}

export function lock(): void {
  openUntil.value = 0;
}

/**
 * The offset of the member's clock from the browser's, used to interpret the member's timestamps.
 */
const drift = computed(() => (about.value === undefined ? 0 : about.value.now - received.value));
const received = signal(0);
export const memberNow = computed(() => now.value + drift.value);

export function setAbout(response: AboutResponse): void {
  received.value = Date.now();
  if (response.auth.isRoot) grants.value = "all";
  about.value = response;
}
