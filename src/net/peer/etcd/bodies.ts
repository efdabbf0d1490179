import type { IncomingMessage, ServerResponse } from "node:http";
import { concatBytes } from "../../../base/bytes/bytes.ts";
import type { TransportContext } from "../transport-context.ts";

const TEXT = "text/plain; charset=utf-8";

/** A request that is rejected with this status and text. */
export class HttpRefusal extends Error {
  readonly status: number;
  readonly text: string;
  readonly contentType: string;

  constructor(status: number, text: string, contentType: string = TEXT, options?: { cause?: unknown }) {
    super(`${status} ${text}`, options);
    this.name = "HttpRefusal";
    this.status = status;
    this.text = text;
    this.contentType = contentType;
  }
}

/** @throws HttpRefusal */
export function requireMethod(request: IncomingMessage, response: ServerResponse, method: "GET" | "POST"): void {
  if (request.method === method) return;
  response.setHeader("Allow", method);
  throw new HttpRefusal(405, "Method Not Allowed");
}

/** Yields the body in chunks. Fails if a requested chunk does not arrive within `silenceMs`. */
export async function* bodyOf(
  { clock }: Pick<TransportContext, "clock">,
  request: IncomingMessage,
  silenceMs: number,
): AsyncGenerator<Uint8Array, void, undefined> {
  const pieces = request[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>;
  for (;;) {
    const timer = clock.timer(silenceMs, () => request.destroy(new Error(`nothing received for ${silenceMs} ms`)));
    const { done, value } = await pieces.next().finally(() => timer.cancel());
    if (done === true) return;
    yield value;
  }
}

/** @throws HttpRefusal when it is longer than `bytesMax` */
export async function readBody(
  context: Pick<TransportContext, "clock" | "limits">,
  request: IncomingMessage,
  bytesMax: number,
): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of bodyOf(context, request, context.limits.readDeadlineMs)) {
    bytes += piece.length;
    if (bytes > bytesMax) throw new HttpRefusal(413, "request body too large");
    pieces.push(piece);
  }
  return concatBytes(pieces);
}
