/** Formats counts, sizes, durations and times for display. */
const COUNT = new Intl.NumberFormat("en");

export function count(value: number | string): string {
  return COUNT.format(typeof value === "string" ? BigInt(value) : value);
}

/** "1 key", "2,000 keys". */
export function plural(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}

export function size(bytes: number): string {
  if (bytes < 1000) return `${bytes} B`;
  const units = ["kB", "MB", "GB", "TB"];
  let value = bytes / 1000;
  let unit = 0;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1000;
    unit += 1;
  }
  return `${value < 9.95 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

/** The largest unit or two: "4 s", "12 min", "3 h 5 min", "2 d 4 h". */
export function duration(seconds: number): string {
  const whole = Math.max(0, Math.round(seconds));
  if (whole < 120) return `${whole} s`;
  const minutes = Math.floor(whole / 60);
  if (minutes < 120) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} min`;
  return hours % 24 === 0 ? `${Math.floor(hours / 24)} d` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** The time of day, preceded by the date unless it is today. */
export function moment(time: number, now: number): string {
  const at = new Date(time);
  const clock = at.toLocaleTimeString("en-GB");
  if (at.toDateString() === new Date(now).toDateString()) return clock;
  return `${at.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${clock}`;
}

/** A relative time: "just now", "12 s ago". */
export function ago(time: number, now: number): string {
  const seconds = (now - time) / 1000;
  return seconds < 2 ? "just now" : `${duration(seconds)} ago`;
}

/** Formats an ID in hexadecimal, as etcd's tools do. */
export function hexId(id: string): string {
  return BigInt.asUintN(64, BigInt(id)).toString(16);
}
