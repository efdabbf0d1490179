/** `backup delete`: removes a timeline that the retention keeps. */
import { ArchiveError } from "../errors.ts";
import { deleteTimeline } from "../format/deletion.ts";
import { defaultTimelines } from "../format/lineage.ts";
import { listTimelines } from "../format/listing.ts";
import { type ArchiveOptions, withArchive } from "./open-archive.ts";

/** Returns the number of deleted objects. Can be repeated after an interruption. */
export function deleteFromArchive(name: string, options: ArchiveOptions): Promise<number> {
  return withArchive(options, async (archive, timelines) => {
    const names = await listTimelines(archive.bucket, archive.signal);
    if (!names.includes(name)) throw new ArchiveError(`the backup has no timeline ${name}, only ${names.join(", ")}`);
    const [writtenLast] = defaultTimelines(timelines).toSorted((a, b) => b.newest.timeMs - a.newest.timeMs);
    if (writtenLast === undefined || writtenLast.name === name) {
      throw new ArchiveError(`timeline ${name} has the newest state of the backup: to delete it anyway, remove its folder`);
    }
    return deleteTimeline(archive, name, timelines.find((timeline) => timeline.name === name)?.newest);
  });
}
