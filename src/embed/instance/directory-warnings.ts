/**
 * Warns if an application's build may delete or change a member's files. These are not errors,
 * because the member works until then, and a program may not need its data to last.
 */
import { existsSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { ResolvedConfig } from "../../config/config.ts";
import { systemFileLocks } from "../../storage/backend/index.ts";

export interface DirectoryWarning {
  readonly code: string;
  readonly text: string;
}

/**
 * Identify the output of `next build` under any `distDir`. The standalone folder has them only in a
 * subfolder, so a copy of it in an image is not an output.
 */
const BUILD_FILES = ["BUILD_ID", "required-server-files.json"];

export function directoryWarnings(config: Pick<ResolvedConfig, "server" | "backup">): DirectoryWarning[] {
  const { inMemory, dataDirectory, walDirectory } = config.server;
  if (inMemory) return [];
  const warnings: DirectoryWarning[] = [];
  const address = config.backup?.address;
  const directories = {
    dataDir: dataDirectory,
    // The warning about dataDir covers the default.
    walDir: walDirectory === join(dataDirectory, "member", "wal") ? undefined : walDirectory,
    backupUrl: address?.kind === "file" ? address.directory : undefined,
  };
  for (const [setting, directory] of Object.entries(directories)) {
    const output = directory === undefined ? undefined : buildOutputAround(directory);
    if (output === undefined) continue;
    const text =
      `${setting} ${directory} is inside the Next.js build output ${output}, so the next build deletes this data. ` +
      `Stop the application, move the directory out of the output, and set ${setting} to its absolute path. ` +
      "The standalone server resolves a relative path, such as the default dataDir, inside the output.";
    warnings.push({ code: "HOLDFAST_BUILD_OUTPUT", text });
  }
  // The workers that prerender pages inherit this variable.
  if (process.env.NEXT_PHASE === "phase-production-build") {
    const text =
      `next build has started a member on dataDir ${dataDirectory}. The build can change that data, and pages keep what they read now. ` +
      'Start the member on first use and not on import, and await connection() from "next/server" before that.';
    warnings.push({ code: "HOLDFAST_BUILD_PHASE", text });
  }
  if (systemFileLocks() === undefined) {
    const text =
      `the package fs-native-extensions is missing, or has no binary for ${process.platform}-${process.arch}. Install it beside the program. ` +
      `Without it, dataDir ${dataDirectory} has a weaker lock: the member stops if this process reads or copies the lock file.`;
    warnings.push({ code: "HOLDFAST_FILE_LOCKS", text });
  }
  return warnings;
}

function buildOutputAround(directory: string): string | undefined {
  for (let folder = realPathOf(directory); folder !== dirname(folder); folder = dirname(folder)) {
    if (basename(folder) === ".next" || BUILD_FILES.every((file) => existsSync(join(folder, file)))) return folder;
  }
  return undefined;
}

/** A build deletes a symbolic link, but not its target. The directory may not exist yet. */
function realPathOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path === dirname(path) ? path : join(realPathOf(dirname(path)), basename(path));
  }
}
