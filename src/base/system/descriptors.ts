/** File descriptors of this process: each open file and each connection takes one. */
import { readFileSync, statSync } from "node:fs";
import { readdir } from "node:fs/promises";

/**
 * How many the process may have open; infinite where the system has no such limit. Node has raised
 * the soft limit to the hard one when it started.
 */
export function descriptorLimit(): number {
  if (process.platform === "win32") return Number.POSITIVE_INFINITY;
  const soft = process.platform === "linux" ? softLimitIn(limitsOfProcess()) : reportedLimit();
  return soft === undefined || soft === "unlimited" ? Number.POSITIVE_INFINITY : Number(soft);
}

/** The number of open descriptors, or undefined if the platform does not report it. */
export async function openDescriptors(): Promise<number | undefined> {
  if (process.platform === "win32") return undefined;
  const directory = process.platform === "linux" ? "/proc/self/fd" : "/dev/fd";
  // Since Linux 6.2 that is the directory's size, and no name has to be read.
  const counted = process.platform === "linux" ? statSync(directory).size : 0;
  if (counted > 0) return counted;
  const open = await readdir(directory);
  // One of them was open only for the listing.
  return open.length - 1;
}

function limitsOfProcess(): string {
  try {
    return readFileSync("/proc/self/limits", "latin1");
  } catch {
    // Not every container shows /proc.
    return "";
  }
}

function softLimitIn(limits: string): string | undefined {
  return /^Max open files\s+(\S+)/m.exec(limits)?.[1] ?? reportedLimit();
}

function reportedLimit(): string | undefined {
  const report = process.report as typeof process.report & { excludeNetwork?: boolean };
  const before = report.excludeNetwork;
  // Otherwise the report does a reverse DNS lookup for every connection.
  report.excludeNetwork = true;
  const { userLimits } = report.getReport() as { userLimits?: { open_files?: { soft: string | number } } };
  if (before !== undefined) report.excludeNetwork = before;
  const soft = userLimits?.open_files?.soft;
  return soft === undefined ? undefined : String(soft);
}
