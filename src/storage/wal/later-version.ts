import { WalVersionError } from "./errors.ts";
import type { SegmentReader } from "./segment.ts";

const LOOKED_AT_BYTES = 256 << 10;
const RECORDS_MIN = 2;

/**
 * Rejects a segment written by a later version. Such a log must not be treated as corrupt, because
 * moving it aside would lose its data. A single flipped bit can make one record's magic number look
 * newer, so this requires several records of the newer version and none of ours.
 * @throws WalVersionError
 */
export async function rejectLaterVersion(reader: SegmentReader): Promise<void> {
  const bytes = await reader.read(0, LOOKED_AT_BYTES);
  const records = new Map<number, number>();
  for (let at = 0; at + 4 <= bytes.length; at += 8) {
    // "HFW" and a digit.
    if (bytes[at] !== 0x48 || bytes[at + 1] !== 0x46 || bytes[at + 2] !== 0x57) continue;
    const version = (bytes[at + 3] as number) - 0x30;
    records.set(version, (records.get(version) ?? 0) + 1);
  }
  const [[version, count] = [1, 0]] = records;
  if (records.size === 1 && version > 1 && version < 10 && count >= RECORDS_MIN) throw new WalVersionError(reader.name, version);
}
