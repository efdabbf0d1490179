/** The current route, kept in sync with the URL. */
import { computed, signal } from "@preact/signals";
import { addressOf, type Route, readAddress } from "./address.ts";

export const route = signal<Route>(readAddress(location.hash));
/** The other pages can only show the present. */
export const hasTimeline = computed(() => route.value.page === "keys" || route.value.page === "changes");
/** The selected past revision, or undefined for the current one. Past revisions are read-only. */
export const past = computed(() => (hasTimeline.value ? route.value.at : undefined));

/** Protects unsaved input. */
export interface RouteGuard {
  readonly isLostAt: (next: Route) => boolean;
  /** Resolves to whether the user gives the input up. */
  readonly confirm: () => Promise<boolean>;
}

let guard: RouteGuard | undefined;

export function guardRoute(next: RouteGuard | undefined): void {
  guard = next;
}

window.addEventListener("beforeunload", (event) => {
  if (guard !== undefined) event.preventDefault();
});

window.addEventListener("hashchange", () => {
  const next = readAddress(location.hash);
  if (guard?.isLostAt(next) === true) {
    // The browser has already moved, so return until the user has decided.
    history.pushState(null, "", addressOf(route.peek()));
    navigate(next, true);
  } else route.value = next;
});

/** Navigates by merging `change` into the current route. `undefined` removes a field. */
export function go(change: Partial<Route>, { replace = false } = {}): void {
  navigate({ ...route.peek(), ...change }, replace);
}

function navigate(next: Route, replace: boolean): void {
  const move = (): void => {
    history[replace ? "replaceState" : "pushState"](null, "", addressOf(next));
    route.value = next;
  };
  if (guard?.isLostAt(next) === true) void guard.confirm().then((isConfirmed) => isConfirmed && move());
  else move();
}

/** Discards everything that the page holds, unsaved input included. */
export function reloadPage(): void {
  guard = undefined;
  location.reload();
}
