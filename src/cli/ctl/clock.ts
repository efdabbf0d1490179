import { systemClock } from "../../base/system/clock.ts";

/** The time of a command, which ends with its process. */
export const clock = systemClock();
