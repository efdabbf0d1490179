interface Scheduled {
  readonly at: number;
  readonly sequence: number;
}

/** The order of events in simulated time: by instant, and then by sequence number. */
export function compareEvents(a: Scheduled, b: Scheduled): number {
  if (a.at === b.at) return a.sequence - b.sequence;
  return a.at < b.at ? -1 : 1;
}
