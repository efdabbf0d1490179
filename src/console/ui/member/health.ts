/** The cluster's diagnosis. The frame polls it, so that the header and the pages agree. */
import { computed, signal } from "@preact/signals";
import { useLayoutEffect } from "preact/hooks";
import type { MembersResponse } from "../contract.ts";
import { about } from "./about.ts";
import { type Fresh, useResponse } from "./polling.ts";

const EVERY_MS = 3000;

export const health = signal<Omit<Fresh<MembersResponse>, "reload">>({ value: undefined, error: undefined, at: 0 });

/** The member that serves this page. */
export const thisMember = computed(() => health.value.value?.members.find(({ isThis }) => isThis));

/** Without a user, it polls only if `isRequired`, because the rejection opens the sign-in dialog. */
export function useHealthPolling(isRequired: boolean): void {
  const auth = about.value?.auth;
  const wanted = isRequired || (auth !== undefined && (!auth.enabled || auth.user !== undefined));
  const { value, error, at } = useResponse("members", {}, { every: EVERY_MS, wanted });
  useLayoutEffect(() => {
    health.value = wanted ? { value, error, at } : { value: undefined, error: undefined, at: 0 };
  }, [value, error, at, wanted]);
}
