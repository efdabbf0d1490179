/**
 * What systemd listens with: a unix socket of datagrams that tells which process sent each of them.
 * By koffi, since Node has no such sockets.
 */
import { closeSync } from "node:fs";
import { createRequire } from "node:module";

interface Koffi {
  load(library: null): { func(name: string, result: string, parameters: readonly unknown[]): (...args: unknown[]) => number };
  struct(fields: Readonly<Record<string, unknown>>): unknown;
  pointer(type: unknown): unknown;
}

const AF_UNIX = 1;
const SOCK_DGRAM_NONBLOCK = 2 | 0o4000;
const SOL_SOCKET = 1;
const SO_PASSCRED = 16;
/** In a control message, behind its length, level and type. */
const PID_AT = 16;
const BYTES_MAX = 65_536;

export interface Datagram {
  /** Who sent it, says the kernel. */
  readonly pid: number;
  readonly text: string;
}

export interface DatagramListener {
  /** Everything that came since the last call. */
  read(): Datagram[];
  close(): void;
}

/**
 * Undefined where koffi is not installed, or the system is not Linux. `path`: of a socket file, or
 * an abstract name behind "@".
 */
export function listenForDatagrams(path: string): DatagramListener | undefined {
  const koffi = process.platform === "linux" ? findKoffi() : undefined;
  if (koffi === undefined) return undefined;
  const system = koffi.load(null);
  const piece = koffi.struct({ bytes: "void *", length: "size_t" });
  const header = koffi.struct({
    ...{ name: "void *", nameLength: "uint32_t", pieces: koffi.pointer(piece), piecesLength: "size_t" },
    ...{ control: "void *", controlLength: "size_t", flags: "int" },
  });
  const fd = system.func("socket", "int", ["int", "int", "int"])(AF_UNIX, SOCK_DGRAM_NONBLOCK, 0);
  const setOption = system.func("setsockopt", "int", ["int", "int", "int", "void *", "uint32_t"]);
  setOption(fd, SOL_SOCKET, SO_PASSCRED, new Int32Array([1]), Int32Array.BYTES_PER_ELEMENT);
  const name = Buffer.from(path.startsWith("@") ? `\0${path.slice(1)}` : `${path}\0`);
  const address = Buffer.concat([Buffer.from(new Uint16Array([AF_UNIX]).buffer), name]);
  if (system.func("bind", "int", ["int", "void *", "uint32_t"])(fd, address, address.length) !== 0) {
    closeSync(fd);
    throw new Error(`cannot listen at ${path}`);
  }
  const receive = system.func("recvmsg", "long", ["int", koffi.pointer(header), "int"]);
  const bytes = Buffer.alloc(BYTES_MAX);
  const control = Buffer.alloc(64);
  return {
    read() {
      const found: Datagram[] = [];
      for (;;) {
        const pieces = [{ bytes, length: bytes.length }];
        const parts = { name: null, nameLength: 0, pieces, piecesLength: 1, control, controlLength: control.length, flags: 0 };
        const length = Number(receive(fd, parts, 0));
        if (length < 0) return found;
        found.push({ pid: control.readInt32LE(PID_AT), text: bytes.toString("utf8", 0, length) });
      }
    },
    close: () => closeSync(fd),
  };
}

function findKoffi(): Koffi | undefined {
  try {
    return createRequire(import.meta.url)("koffi") as Koffi;
  } catch {
    return undefined;
  }
}
