/** Splits a streamed body into lines. */
import { concatBytes } from "../../base/bytes/bytes.ts";
import { BadAnswerError } from "../errors.ts";
import type { ByteReader } from "./http.ts";

const LINE_END = 0x0a;

/**
 * Yields each non-empty line without its newline, including an unterminated last line. Stopping the
 * iteration cancels the body.
 * @throws BadAnswerError if a line is longer than `bytesMax` bytes
 */
export async function* lines(reader: ByteReader, bytesMax: number): AsyncGenerator<Uint8Array, void, undefined> {
  let pieces: Uint8Array[] = [];
  let length = 0;
  let ended = false;
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) break;
      let from = 0;
      for (;;) {
        const to = value.indexOf(LINE_END, from);
        if (to < 0) break;
        pieces.push(value.subarray(from, to));
        if (length + to - from > 0) yield concatBytes(pieces);
        pieces = [];
        length = 0;
        from = to + 1;
      }
      if (from === value.length) continue;
      pieces.push(value.subarray(from));
      length += value.length - from;
      if (length > bytesMax) throw new BadAnswerError(`received a message of more than ${bytesMax} bytes`);
    }
    ended = true;
    if (length > 0) yield concatBytes(pieces);
  } finally {
    // `cancel` rejects only if the body has already ended or failed, which is harmless.
    if (!ended) reader.cancel().catch(() => undefined);
  }
}
