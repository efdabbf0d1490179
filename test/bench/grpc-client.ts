/**
 * A minimal gRPC client. The load generator shares the CPUs with the server, and
 * `node:http2` needs about as much CPU time for a call as the server does. This client does not
 * decode response headers: a call that ends without a message has failed.
 */
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { credentialsFor } from "../support/requests.ts";

const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 8];
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4];
const INITIAL_WINDOW_SIZE = 4;
const DEFAULT_WINDOW = 65_535;
/** The most that Go's gRPC client grows its windows to. */
const WINDOW = 16 * 2 ** 20;
const FRAME_MAX = 16_384;
const FRAME_HEADER = 9;
const MESSAGE_HEADER = 5;
const EMPTY = Buffer.alloc(0);

interface Stream {
  readonly id: number;
  readonly onMessage: (message: Buffer) => void;
  /** Receives the payload of the last frame, unless the connection has closed. */
  readonly onEnd: (payload?: Buffer) => void;
  readonly halfCloses: boolean;
  unsent: Buffer;
  /** Added to the server's initial window size, this is the send window. */
  credit: number;
  unacknowledged: number;
  /** Holds the start of an incomplete message in its first `buffered` bytes. */
  buffer: Buffer;
  buffered: number;
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function framed(request: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(MESSAGE_HEADER + request.length);
  bytes[0] = 0;
  bytes.writeUInt32BE(request.length, 1);
  bytes.set(request, MESSAGE_HEADER);
  return bytes;
}

export class Connection implements Disposable {
  readonly #socket: Socket;
  readonly #authority: string;
  readonly #timeout: Readonly<Record<string, string>>;
  readonly #streams = new Map<number, Stream>();
  readonly #sending = new Set<Stream>();
  /** The HPACK dynamic table, newest first. It stays far below the size that evicts entries. */
  readonly #table: string[] = [];
  readonly #headerBlocks = new Map<string, Buffer>();
  readonly #input = Buffer.allocUnsafe(2 ** 20);
  #inputLength = 0;
  /** The buffer of an ended stream. A new one for each list page would cause long GC pauses. */
  #spare: Buffer = EMPTY;
  #output: Buffer[] = [];
  #nextId = 1;
  #initialWindow = DEFAULT_WINDOW;
  #window = DEFAULT_WINDOW;
  #unacknowledged = 0;

  /** `timeoutMs` is every call's deadline, which the server enforces. */
  constructor(
    url: string,
    credentials = credentialsFor(url),
    { localAddress, timeoutMs }: { localAddress?: string; timeoutMs?: number | undefined } = {},
  ) {
    this.#timeout = timeoutMs === undefined ? {} : { "grpc-timeout": `${timeoutMs}m` };
    const { host, hostname, port } = new URL(url);
    this.#authority = host;
    const onread = { buffer: () => this.#input.subarray(this.#inputLength), callback: (length: number) => this.#read(length) };
    const options = { host: hostname, port: Number(port), onread, ...(localAddress === undefined ? {} : { localAddress }) };
    this.#socket = credentials === undefined ? connect(options) : connectTls({ ...options, ...credentials, ALPNProtocols: ["h2"] });
    this.#socket.setNoDelay();
    // "close" follows every error, and fails the calls.
    this.#socket.on("error", () => undefined);
    this.#socket.on("close", () => {
      for (const stream of this.#streams.values()) this.#end(stream);
    });
    this.#socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    this.#frame(SETTINGS, 0, 0, Buffer.concat([Buffer.of(0, INITIAL_WINDOW_SIZE), uint32(WINDOW)]));
    this.#frame(WINDOW_UPDATE, 0, 0, uint32(WINDOW - DEFAULT_WINDOW));
  }

  /** Resolves to what `read` returns for the last message, which is valid only inside `read`. */
  call<T>(method: string, request: Uint8Array, read: (message: Buffer) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      let last: { value: T } | undefined;
      const onMessage = (message: Buffer): void => {
        last = { value: read(message) };
      };
      const onEnd = (payload?: Buffer): void => {
        if (last !== undefined) resolve(last.value);
        else reject(new Error(`${method} failed: ${JSON.stringify(payload?.toString("latin1") ?? "the connection has closed")}`));
      };
      this.open(method, request, onMessage, onEnd, true);
    });
  }

  /** Sends one request, which is copied before this returns. */
  open(method: string, request: Uint8Array, onMessage: Stream["onMessage"], onEnd: Stream["onEnd"], halfCloses: boolean): void {
    if (this.#socket.destroyed) {
      setImmediate(onEnd);
      return;
    }
    const unsent = framed(request);
    const id = this.#nextId;
    this.#nextId += 2;
    const stream: Stream = { id, onMessage, onEnd, halfCloses, unsent, credit: 0, unacknowledged: 0, buffer: EMPTY, buffered: 0 };
    this.#streams.set(id, stream);
    this.#sending.add(stream);
    this.#frame(HEADERS, END_HEADERS, id, this.#headerBlocks.get(method) ?? this.#headerBlock(method));
    this.#sendData();
  }

  /** Returns a function that sends a request on one stream. The first request opens the stream. */
  stream(method: string, onMessage: Stream["onMessage"], onEnd: Stream["onEnd"]): (request: Uint8Array) => void {
    let id: number | undefined;
    return (request) => {
      if (id === undefined) {
        id = this.#nextId;
        this.open(method, request, onMessage, onEnd, false);
        return;
      }
      const stream = this.#streams.get(id);
      if (stream === undefined) return;
      stream.unsent = Buffer.concat([stream.unsent, framed(request)]);
      this.#sending.add(stream);
      this.#sendData();
    };
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  /** Indexes every field, as real clients do. */
  #headerBlock(method: string): Buffer {
    const fields = {
      ":path": `/etcdserverpb.${method}`,
      ":authority": this.#authority,
      "content-type": "application/grpc",
      te: "trailers",
      ...this.#timeout,
    };
    const entries = this.#table.length;
    // ":method: POST" and ":scheme: http" are in the static table, which has 61 entries.
    const bytes = [0x83, 0x86];
    for (const [name, value] of Object.entries(fields)) {
      const index = this.#table.indexOf(name + value);
      if (index >= 0) {
        bytes.push(0x80 | (62 + index));
      } else {
        bytes.push(0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value));
        this.#table.unshift(name + value);
      }
    }
    const block = Buffer.from(bytes);
    if (this.#table.length === entries) this.#headerBlocks.set(method, block);
    else this.#headerBlocks.clear();
    return block;
  }

  #sendData(): void {
    for (const stream of this.#sending) {
      if (this.#window <= 0) return;
      for (;;) {
        const length = Math.min(stream.unsent.length, FRAME_MAX, this.#window, this.#initialWindow + stream.credit);
        if (length <= 0) break;
        const isLast = length === stream.unsent.length;
        this.#frame(DATA, isLast && stream.halfCloses ? END_STREAM : 0, stream.id, stream.unsent.subarray(0, length));
        stream.unsent = isLast ? EMPTY : stream.unsent.subarray(length);
        stream.credit -= length;
        this.#window -= length;
        if (isLast) this.#sending.delete(stream);
      }
    }
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    const header = Buffer.allocUnsafe(FRAME_HEADER);
    header.writeUInt32BE(payload.length * 256 + type);
    header[4] = flags;
    header.writeUInt32BE(id, 5);
    if (this.#output.length === 0) process.nextTick(() => this.#flush());
    this.#output.push(header, payload);
  }

  #flush(): void {
    this.#socket.cork();
    for (const bytes of this.#output) this.#socket.write(bytes);
    this.#socket.uncork();
    this.#output = [];
  }

  #read(length: number): boolean {
    const input = this.#input;
    const available = this.#inputLength + length;
    let at = 0;
    while (at + FRAME_HEADER <= available) {
      const end = at + FRAME_HEADER + input.readUIntBE(at, 3);
      if (end > available) break;
      this.#receive(input[at + 3] as number, input[at + 4] as number, input.readUInt32BE(at + 5), input.subarray(at + FRAME_HEADER, end));
      at = end;
    }
    input.copyWithin(0, at, available);
    this.#inputLength = available - at;
    this.#sendData();
    return true;
  }

  #receive(type: number, flags: number, id: number, payload: Buffer): void {
    const stream = this.#streams.get(id);
    if (type === DATA) {
      this.#unacknowledged = this.#acknowledge(0, this.#unacknowledged + payload.length);
      if (stream !== undefined) this.#receiveData(stream, payload);
    } else if (type === WINDOW_UPDATE) {
      if (id === 0) this.#window += payload.readUInt32BE();
      else if (stream !== undefined) stream.credit += payload.readUInt32BE();
    } else if (type === SETTINGS && (flags & ACK) === 0) {
      for (let at = 0; at < payload.length; at += 6) {
        if (payload.readUInt16BE(at) === INITIAL_WINDOW_SIZE) this.#initialWindow = payload.readUInt32BE(at + 2);
      }
      this.#frame(SETTINGS, ACK, 0, EMPTY);
    } else if (type === PING && (flags & ACK) === 0) {
      this.#frame(PING, ACK, 0, Buffer.from(payload));
    }
    if (stream !== undefined && (type === RST_STREAM || (type <= HEADERS && (flags & END_STREAM) !== 0))) this.#end(stream, payload);
  }

  /** Returns the number of bytes that remain unacknowledged. */
  #acknowledge(id: number, bytes: number): number {
    if (bytes < WINDOW / 4) return bytes;
    this.#frame(WINDOW_UPDATE, 0, id, uint32(bytes));
    return 0;
  }

  #receiveData(stream: Stream, payload: Buffer): void {
    stream.unacknowledged = this.#acknowledge(stream.id, stream.unacknowledged + payload.length);
    let bytes = payload;
    if (stream.buffered > 0) {
      append(stream, payload);
      bytes = stream.buffer.subarray(0, stream.buffered);
    }
    let at = 0;
    while (at + MESSAGE_HEADER <= bytes.length) {
      const end = at + MESSAGE_HEADER + bytes.readUInt32BE(at + 1);
      if (end > bytes.length) break;
      stream.onMessage(bytes.subarray(at + MESSAGE_HEADER, end));
      at = end;
    }
    if (at === 0 && stream.buffered > 0) return;
    stream.buffered = 0;
    if (at === bytes.length) return;
    if (stream.buffer === EMPTY) [stream.buffer, this.#spare] = [this.#spare, EMPTY];
    append(stream, bytes.subarray(at));
  }

  #end(stream: Stream, payload?: Buffer): void {
    this.#streams.delete(stream.id);
    this.#sending.delete(stream);
    if (stream.buffer.length > this.#spare.length) this.#spare = stream.buffer;
    stream.onEnd(payload);
  }
}

function append(stream: Stream, bytes: Buffer): void {
  const needed = stream.buffered + bytes.length;
  if (needed > stream.buffer.length) {
    const larger = Buffer.allocUnsafe(4 * needed);
    stream.buffer.copy(larger, 0, 0, stream.buffered);
    stream.buffer = larger;
  }
  stream.buffered += bytes.copy(stream.buffer, stream.buffered);
}
