/** Checks whether an application's build would delete or change a member's files. */
import { existsSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { ConfigError, type ResolvedConfig } from "../../config/config.ts";
import { systemFileLocks } from "../../storage/backend/index.ts";

export interface DirectoryWarning {
  readonly code: string;
  readonly text: string;
}

type Directories = Pick<ResolvedConfig, "server" | "backup">;

/** The tools that make these folders empty them at each build. */
const OUTPUT_NAMES = [".next", ".open-next", ".nuxt", ".svelte-kit"];
/**
 * Identify the output of `next build` under any `distDir`. The standalone folder has them only in a
 * subfolder, so a copy of it in an image is not an output.
 */
const NEXT_FILES = ["BUILD_ID", "required-server-files.json"];

/** A directory that exists may hold data, or be a mounted volume, so it only gets a warning. */
export function rejectBuildOutput(config: Directories): void {
  const problems = inBuildOutput(config).filter(({ directory }) => !existsSync(directory));
  if (problems.length > 0) throw new ConfigError(problems.map(({ setting, message }) => ({ setting, message })));
}

export function directoryWarnings(config: Directories): DirectoryWarning[] {
  const { inMemory, dataDirectory } = config.server;
  if (inMemory) return [];
  const warnings = inBuildOutput(config).map(({ message }) => ({
    code: "HOLDFAST_BUILD_OUTPUT",
    text: `${message}. Stop the application first, and move the directory there.`,
  }));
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

function inBuildOutput({ server, backup }: Directories): { setting: string; directory: string; message: string }[] {
  const { inMemory, dataDirectory, walDirectory } = server;
  if (inMemory) return [];
  const directories = {
    dataDir: dataDirectory,
    // The check of dataDir covers the default.
    walDir: walDirectory === join(dataDirectory, "member", "wal") ? undefined : walDirectory,
    backupUrl: backup?.address.kind === "file" ? backup.address.directory : undefined,
  };
  return Object.entries(directories).flatMap(([setting, directory]) => {
    const output = directory === undefined ? undefined : buildOutputAround(directory);
    if (directory === undefined || output === undefined) return [];
    const risk = `${setting} ${directory} is inside the build output ${output}, which the next build deletes`;
    return { setting, directory, message: `${risk}; set ${setting} to an absolute path outside it` };
  });
}

function buildOutputAround(directory: string): string | undefined {
  for (let folder = realPathOf(directory); folder !== dirname(folder); folder = dirname(folder)) {
    const has = (file: string): boolean => existsSync(join(folder, file));
    const isOfNitro = basename(folder) === ".output" && has("nitro.json");
    if (OUTPUT_NAMES.includes(basename(folder)) || isOfNitro || NEXT_FILES.every(has)) return folder;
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
