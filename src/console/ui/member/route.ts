/** The current route, kept in sync with the URL. */
import { computed, signal } from "@preact/signals";
import { addressOf, type Route, readAddress } from "./address.ts";

export const route = signal<Route>(readAddress(location.hash));
/** The other pages can only show the present. */
export const hasTimeline = computed(() => route.value.page === "keys" || route.value.page === "changes");
/** The selected past revision, or undefined for the current one. Past revisions are read-only. */
export const past = computed(() => (hasTimeline.value ? route.value.at : undefined));

window.addEventListener("hashchange", () => {
  route.value = readAddress(location.hash);
});

/** Navigates by merging `change` into the current route. `undefined` removes a field. */
export function go(change: Partial<Route>, { replace = false } = {}): void {
  const next = { ...route.peek(), ...change };
  const address = addressOf(next);
  if (replace) history.replaceState(null, "", address);
  else history.pushState(null, "", address);
  route.value = next;
}
