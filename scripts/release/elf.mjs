/** Edits Linux executables: 64-bit little-endian ELF, as on x64 and arm64. */

const SEGMENT_BYTES = 56;
const LOADED = 1;
const EXECUTABLE_FLAG = 1;
/** Offsets in the header of the file. */
const ENTRY = 24;
const SECTIONS = 40;
const SECTION_COUNT = 60;
const SECTION_NAMES = 62;

function segmentsOf(file) {
  const first = Number(file.readBigUInt64LE(32));
  const segments = [];
  for (let index = 0; index < file.readUInt16LE(56); index += 1) {
    const at = first + index * SEGMENT_BYTES;
    segments.push({
      at,
      type: file.readUInt32LE(at),
      flags: file.readUInt32LE(at + 4),
      offset: Number(file.readBigUInt64LE(at + 8)),
      address: Number(file.readBigUInt64LE(at + 16)),
      bytes: Number(file.readBigUInt64LE(at + 32)),
    });
  }
  return segments.filter(({ type }) => type === LOADED).sort((a, b) => a.offset - b.offset);
}

/**
 * Without what only debuggers read, which lies behind everything that is loaded: a sixth of Node.
 */
export function withoutSymbols(file) {
  const end = Math.max(...segmentsOf(file).map(({ offset, bytes }) => offset + bytes));
  const rest = Buffer.from(file.subarray(0, end));
  rest.writeBigUInt64LE(0n, SECTIONS);
  rest.writeUInt16LE(0, SECTION_COUNT);
  rest.writeUInt16LE(0, SECTION_NAMES);
  return rest;
}

/**
 * Puts instructions in front of a program's own first ones: into the unused rest of the last page
 * of a segment that is executable, which the system loads with it. `instructionsFor(distance)`
 * makes them, given how far behind their beginning the program's own entry lies.
 */
export function prependEntry(file, instructionsFor) {
  const entry = Number(file.readBigUInt64LE(ENTRY));
  const segments = segmentsOf(file);
  const length = instructionsFor(0).length;
  for (const [index, { at: header, flags, offset, address, bytes }] of segments.entries()) {
    if ((flags & EXECUTABLE_FLAG) === 0) continue;
    const at = Math.ceil((offset + bytes) / 16) * 16;
    const pageEnd = Math.ceil((offset + bytes) / PAGE_BYTES) * PAGE_BYTES;
    const limit = Math.min(pageEnd, segments[index + 1]?.offset ?? file.length);
    if (at + length > limit || file.subarray(at, at + length).some((byte) => byte !== 0)) continue;
    const place = address + at - offset;
    instructionsFor(entry - place).copy(file, at);
    file.writeBigUInt64LE(BigInt(place), ENTRY);
    // Part of the segment from now on, in the file and in memory, so that nobody else takes the
    // place.
    for (const size of [32, 40]) file.writeBigUInt64LE(BigInt(at + length - offset), header + size);
    return;
  }
  throw new Error("no executable segment of this program has room at its end");
}

/** The smallest page of either machine. */
const PAGE_BYTES = 4096;
