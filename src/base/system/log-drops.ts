/** The log outputs belong to the process, so all its members report the same count. */
export const logDrops = { lines: 0 };
