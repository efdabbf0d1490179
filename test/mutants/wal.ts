import type { Edit, Mutant } from "./mutant.ts";

const WAL = "src/storage/wal/wal.ts";

const SYNCS = "const sync = append.mustSync || append.snapshot !== undefined || entries.length > 0 || electionChanged;";

/** The sync of a directory, known by what stands before or behind it. */
function withoutSync(before: string, sync: string, behind = ""): Edit {
  return { file: WAL, from: before + sync + behind, to: before + behind };
}

export const WAL_MUTANTS: readonly Mutant[] = [
  {
    name: "wal-skip-entry-sync",
    breaks: "entries are on the disk when they are acknowledged",
    edits: [
      {
        file: WAL,
        from: SYNCS,
        to: "const sync = entries.length === 0 && (append.mustSync || append.snapshot !== undefined || electionChanged);",
      },
    ],
  },
  {
    name: "wal-skip-vote-sync",
    breaks: "term and vote are on the disk when they are acknowledged",
    edits: [
      {
        file: WAL,
        from: SYNCS,
        to: "const sync = entries.length > 0 || (!electionChanged && (append.mustSync || append.snapshot !== undefined));",
      },
    ],
  },
  {
    name: "wal-drop-directory-sync",
    breaks: "the names of files and directories that were made, renamed or removed are on the disk before anything relies on them",
    edits: [
      withoutSync("", "for (const path of made.reverse()) await disk.syncDirectory(parentOf(path));"),
      withoutSync("", "await disk.syncDirectory(directory);", "\n    } catch (error) {"),
      withoutSync("await settleTail(recovered);\n      ", "await disk.syncDirectory(directory);"),
      withoutSync("", "await this.#disk.syncDirectory(this.#directory);", "\n    const oldSynced"),
      withoutSync("", "await this.#disk.syncDirectory(this.#directory);", "\n      this.#segments.shift();"),
    ],
  },
  {
    name: "wal-skip-claims",
    breaks: "the log says how far it was synced, so that damage does not pass for a torn tail",
    edits: [
      { file: WAL, from: "#mark(): void {", to: "#mark(): void {\n    return;" },
      {
        file: WAL,
        from: "position: { segment: active.segment.sequence, offset: active.offset },\n      synced: this.#synced,",
        to: "position: { segment: active.segment.sequence, offset: active.offset },\n      synced: { segment: 0, offset: 0 },",
      },
    ],
  },
];
