/**
 * Preloaded into a member with `--import`. Moves the wall clock forward by PICTURE_CLOCK ms, so
 * that screenshots always show the same date and time. The monotonic clock is unchanged.
 */
const Real = Date;
const ahead = Number(process.env.PICTURE_CLOCK);

globalThis.Date = class extends Real {
  constructor(...parts) {
    if (parts.length === 0) super(Real.now() + ahead);
    else super(...parts);
  }

  static now() {
    return Real.now() + ahead;
  }
};
