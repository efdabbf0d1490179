/**
 * Replaces etcd's files with holdfast's. After a crash at any point, exactly one of the two can
 * start with all data.
 *
 * - Preparation: etcd's files stay untouched. holdfast's files, and hard links to etcd's, are made
 *   durable in `taking-over`.
 * - Commit point: one rename replaces etcd's database with a note. From then on etcd rejects the
 *   directory.
 * - Completion, which every start of holdfast resumes: etcd's files are unlinked, holdfast's are
 *   moved into place, and the hard links move to `etcd-<n>`, from which etcd can be started.
 */
import { utf8Bytes } from "../../../base/bytes/bytes.ts";
import type { Disk } from "../../../base/disk.ts";
import { shellWord } from "../../../base/text/shell-word.ts";
import { isOwnSegment, segmentsIn } from "../../../storage/etcd-compat/files/index.ts";
import { hasOwnLogDirectory, type TakeoverPaths } from "./paths.ts";

const NOTE = "note";
const STORE = "db";
const LOG = "log";
const KEPT = /^etcd-([1-9]\d*)$/;

/** Where etcd's files are afterwards. */
export interface KeptFiles {
  /** Can be given to etcd as its `--data-dir` ... */
  readonly dataDirectory: string;
  /** ... and as its `--wal-dir`, if it had one. */
  readonly walDirectory: string | undefined;
}

/**
 * True if the commit point has passed but completion may not have finished: the work directory
 * exists without its note.
 */
export async function isCommitted(disk: Disk, { work }: TakeoverPaths): Promise<boolean> {
  return (await disk.exists(work)) && !(await disk.exists(`${work}/${NOTE}`));
}

/** Removes the files of an attempt that did not reach the commit point. */
export async function removeAttempt(disk: Disk, paths: TakeoverPaths): Promise<void> {
  const { work, workPart, logWork, logWorkPart, member } = paths;
  if (await disk.exists(work)) {
    // Rename first, because a partly deleted directory without its note would look committed.
    await disk.removeTree(workPart);
    await disk.rename(work, workPart);
  }
  if (await disk.exists(workPart)) await disk.syncDirectory(member);
  for (const path of [workPart, logWorkPart, logWork]) if (await disk.exists(path)) await disk.removeTree(path);
}

/** Hard-links etcd's files, which finishes the preparation. Durable when it resolves. */
export async function finishPreparation(disk: Disk, paths: TakeoverPaths): Promise<void> {
  const { member, snap, wal, work, workPart, logWork, logWorkPart } = paths;
  const kept = keptAs(paths, 1 + (await lastKept(disk, paths)));
  const name = kept.dataDirectory.slice(member.length + 1);
  const apart = kept.walDirectory !== undefined;
  const data = `${workPart}/${name}`;
  const snapTo = `${data}/member/snap`;
  const walTo = apart ? `${logWorkPart}/${name}` : `${data}/member/wal`;
  await disk.makeDirectory(snapTo);
  await disk.makeDirectory(walTo);
  for (const file of (await disk.list(snap)) ?? [])
    if (/^db$|\.snap$|\.snap\.db$/.test(file)) await linkOrCopy(disk, `${snap}/${file}`, `${snapTo}/${file}`);
  for (const file of await segmentsIn(disk, wal)) await linkOrCopy(disk, `${wal}/${file}`, `${walTo}/${file}`);
  await writeFile(disk, `${data}/README`, readme(kept));
  await writeFile(disk, `${workPart}/${NOTE}`, noteText(work, kept));
  for (const directory of [snapTo, walTo, `${data}/member`, data, logWorkPart, workPart]) await disk.syncDirectory(directory);
  await disk.rename(logWorkPart, logWork);
  await disk.syncDirectory(wal);
  await disk.rename(workPart, work);
  await disk.syncDirectory(member);
}

/** Creates a hard link, or a copy on file systems without hard links. */
async function linkOrCopy(disk: Disk, from: string, to: string): Promise<void> {
  try {
    if (disk.link !== undefined) return await disk.link(from, to);
  } catch (error) {
    if (!NO_LINKS.has((error as { code?: unknown }).code)) throw error;
  }
  const source = await disk.open(from);
  try {
    const target = await disk.open(to, { create: true });
    try {
      const size = await source.sizeBytes();
      for (let at = 0; at < size; at += COPY_BYTES) await target.write(at, await source.read(at, Math.min(COPY_BYTES, size - at)));
      await target.sync();
    } finally {
      await target.close();
    }
  } finally {
    await source.close();
  }
}

const NO_LINKS: ReadonlySet<unknown> = new Set(["EXDEV", "EPERM", "ENOTSUP", "EOPNOTSUPP", "ENOSYS", "EMLINK"]);
const COPY_BYTES = 1024 * 1024;

/** The commit point. Afterwards the directory belongs to holdfast. `finish` makes it durable. */
export async function commit(disk: Disk, { work, snap }: TakeoverPaths): Promise<void> {
  await disk.rename(`${work}/${NOTE}`, `${snap}/db`);
}

/** Completes a committed takeover, resuming after any interruption. */
export async function finish(disk: Disk, paths: TakeoverPaths): Promise<KeptFiles> {
  const { member, snap, wal, work, logWork } = paths;
  // The commit must be durable before etcd's WAL is removed, even if a killed process made it.
  await disk.syncDirectory(snap);
  // Move the WAL first. The note in place of the database keeps etcd from starting meanwhile.
  for (const name of await segmentsIn(disk, wal)) if (!(await isOwnSegment(disk, `${wal}/${name}`))) await disk.remove(`${wal}/${name}`);
  await disk.syncDirectory(wal);
  for (const name of await segmentsIn(disk, `${logWork}/${LOG}`)) await disk.rename(`${logWork}/${LOG}/${name}`, `${wal}/${name}`);
  await disk.syncDirectory(wal);
  for (const name of (await disk.list(snap)) ?? []) if (/\.snap$|\.snap\.db$/.test(name)) await disk.remove(`${snap}/${name}`);
  if (await disk.exists(`${work}/${STORE}`)) {
    await disk.remove(`${snap}/db`);
    await disk.rename(`${work}/${STORE}`, `${snap}/db`);
  }
  await disk.syncDirectory(snap);
  for (const [from, to] of [
    [logWork, wal],
    [work, member],
  ] as const) {
    for (const name of (await disk.list(from)) ?? []) if (KEPT.test(name)) await disk.rename(`${from}/${name}`, `${to}/${name}`);
    await disk.syncDirectory(to);
  }
  const kept = keptAs(paths, await lastKept(disk, paths));
  // Remove `work` last, because its presence makes the next start resume.
  await disk.removeTree(logWork);
  await disk.syncDirectory(wal);
  await disk.removeTree(work);
  await disk.syncDirectory(member);
  return kept;
}

/** The highest number that is taken; 0 for none. */
async function lastKept(disk: Disk, { member, wal }: TakeoverPaths): Promise<number> {
  const names = [...((await disk.list(member)) ?? []), ...((await disk.list(wal)) ?? [])];
  return Math.max(0, ...names.map((name) => Number(KEPT.exec(name)?.[1] ?? 0)));
}

function keptAs(paths: TakeoverPaths, number: number): KeptFiles {
  const name = `etcd-${number}`;
  return { dataDirectory: `${paths.member}/${name}`, walDirectory: hasOwnLogDirectory(paths) ? `${paths.wal}/${name}` : undefined };
}

/** Where our store is to be made. */
export function storeOf({ workPart }: TakeoverPaths): string {
  return `${workPart}/${STORE}`;
}

/** Where our log is to be made. */
export function logOf({ logWorkPart }: TakeoverPaths): string {
  return `${logWorkPart}/${LOG}`;
}

function noteText(work: string, kept: KeptFiles): string {
  return (
    `holdfast has taken over this data directory. Its next start finishes that, within a moment.\n` +
    `etcd's files, as they were, are then in ${kept.dataDirectory}, and until then below ${work}.\n`
  );
}

function readme({ dataDirectory, walDirectory }: KeptFiles): string {
  const apart = walDirectory === undefined ? "" : ` --wal-dir ${shellWord(walDirectory)}`;
  return (
    "These are etcd's files as they were when holdfast took over this data directory.\n" +
    "holdfast does not need them. Delete this folder to free the disk space.\n\n" +
    "To roll back to etcd, use holdfastutl migrate. It keeps everything that was written since.\n\n" +
    "Never start etcd on these files if the cluster has other members: this member would forget\n" +
    "writes and votes that it has acknowledged. For a single-node cluster, stop holdfast first.\n" +
    "This command then starts with the data as of the takeover:\n\n" +
    `etcd --data-dir ${shellWord(dataDirectory)}${apart}\n`
  );
}

async function writeFile(disk: Disk, path: string, text: string): Promise<void> {
  const file = await disk.open(path, { create: true });
  try {
    await file.write(0, utf8Bytes(text));
    await file.sync();
  } finally {
    await file.close();
  }
}
