/**
 * gRPC calls and streams of the clients that measure: as little as it takes, the same for every
 * server.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";

const WINDOW = 16 * 1024 * 1024;
const PREFIX_BYTES = 5;

export function openSession(url: string, failed: (error: Error) => void): ClientHttp2Session {
  const session = connect(url, { settings: { initialWindowSize: WINDOW } });
  session.on("error", failed);
  session.on("connect", () => session.setLocalWindowSize(WINDOW));
  return session;
}

/** One stream: messages go out as they are, and come in whole. */
export class Stream {
  readonly #stream: ClientHttp2Stream;
  #chunks: Buffer[] = [];
  #length = 0;
  /** So many bytes are worth looking at again. */
  #needed = PREFIX_BYTES;

  constructor(session: ClientHttp2Session, path: string, take: (message: Buffer) => void, ended: () => void = () => undefined) {
    this.#stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" });
    this.#stream.on("error", ended);
    this.#stream.on("close", ended);
    this.#stream.on("data", (bytes: Buffer) => {
      this.#chunks.push(bytes);
      this.#length += bytes.length;
      if (this.#length >= this.#needed) this.#read(take);
    });
  }

  #read(take: (message: Buffer) => void): void {
    const [first = Buffer.alloc(0)] = this.#chunks;
    const all = this.#chunks.length === 1 ? first : Buffer.concat(this.#chunks);
    let at = 0;
    this.#needed = PREFIX_BYTES;
    while (all.length - at >= PREFIX_BYTES) {
      const end = at + PREFIX_BYTES + all.readUInt32BE(at + 1);
      if (end > all.length) {
        this.#needed = end - at;
        break;
      }
      take(all.subarray(at + PREFIX_BYTES, end));
      at = end;
    }
    this.#chunks = at === all.length ? [] : [all.subarray(at)];
    this.#length = all.length - at;
  }

  send(message: Uint8Array, last = false): void {
    const bytes = Buffer.alloc(PREFIX_BYTES + message.length);
    bytes.writeUInt32BE(message.length, 1);
    bytes.set(message, PREFIX_BYTES);
    if (last) this.#stream.end(bytes);
    else this.#stream.write(bytes);
  }

  close(): void {
    this.#stream.close();
  }
}

export function unary(session: ClientHttp2Session, path: string, request: Uint8Array): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    let answer: Buffer | undefined;
    const stream = new Stream(
      session,
      path,
      (message) => {
        answer = message;
      },
      () => (answer === undefined ? reject(new Error(`${path} was refused`)) : resolve(answer)),
    );
    stream.send(request, true);
  });
}

/** Runs `count` calls, so many at once. */
export async function inFlight(count: number, atOnce: number, call: (n: number) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) {
      next += 1;
      await call(next - 1);
    }
  };
  await Promise.all(Array.from({ length: Math.min(atOnce, count) }, worker));
}
