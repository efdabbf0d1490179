/** Buffers that are reused while something still has a view of them. */
import type { Mutant } from "./mutant.ts";

const UNARY_CALL = "src/transports/grpc/unary-call.ts";

export const BUFFER_MUTANTS: readonly Mutant[] = [
  {
    name: "request-released-before-apply",
    breaks: "a member stores the value that the client sent",
    edits: [{ file: UNARY_CALL, from: "this.run(message.bytes);", to: "this.run(message.bytes); message.release();" }],
  },
  {
    name: "canceled-request-released",
    breaks: "a write that is applied after its client has gone stores the value that the client sent",
    edits: [{ file: UNARY_CALL, from: "this.incoming?.release();", to: "this.incoming?.release(); this.lent?.release();" }],
  },
  {
    name: "queued-response-released",
    breaks: "a client that reads slowly receives the bytes that were queued for it",
    edits: [{ file: "src/transports/grpc/http2/stream.ts", from: "this.copies.push(copy);", to: "copy.release();" }],
  },
  {
    name: "snapshot-blob-lent-to-program",
    breaks: "a blob that a program holds never changes",
    edits: [{ file: "src/server/services/maintenance.ts", from: 'context.form === "pieces" ? blob : copyBytes(blob)', to: "blob" }],
  },
  {
    name: "backup-rows-released-early",
    breaks: "a backup reads each row before its memory is reused",
    edits: [{ file: "src/storage/backend/segments/segment-iterator.ts", from: "this.#memory = memory;", to: "memory?.release();" }],
  },
];
