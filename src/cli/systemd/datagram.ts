/**
 * Unix datagram sockets, which systemd requires and Node lacks. They are created by system calls
 * through `koffi` and then used as ordinary file descriptors. Linux only.
 */
import { closeSync, writeSync } from "node:fs";
import { loadKoffi } from "../../base/system/koffi.ts";

const AF_UNIX = 1;
/** SOCK_DGRAM, and SOCK_CLOEXEC, so that no child inherits it. */
const KIND = 2 | 0o2000000;
const SOCK_NONBLOCK = 0o4000;
const SEND_BUFFER_BYTES = 8 * 2 ** 20;
const SOL_SOCKET = 1;
const SO_SNDBUF = 7;

/** Sends one datagram at a time to a Unix socket. */
export interface DatagramSocket {
  /** Blocks or throws EAGAIN while the receiver's queue is full. Throws the system's error. */
  send(message: string | Uint8Array): void;
  close(): void;
}

/**
 * Connects to a socket file, or to an abstract socket when the name begins with "@". Throws the
 * system's error, or `MODULE_NOT_FOUND` without koffi.
 */
export function connectDatagram(path: string, { blocks } = { blocks: true }): DatagramSocket {
  if (process.platform !== "linux") throw Object.assign(new Error("unix datagrams are for Linux only"), { code: "ENOTSUP" });
  const koffi = loadKoffi();
  const system = koffi.load(null);
  const failure = (syscall: string): Error => {
    const errno = koffi.errno();
    const code = Object.entries(koffi.os.errno).find(([, number]) => number === errno)?.[0] ?? `errno ${errno}`;
    return Object.assign(new Error(`${syscall} ${path}: ${code}`), { code, syscall, path });
  };
  const fd = system.func("int socket(int, int, int)")(AF_UNIX, blocks ? KIND : KIND | SOCK_NONBLOCK, 0);
  if (fd < 0) throw failure("socket");
  const wanted = new Int32Array([SEND_BUFFER_BYTES]);
  // A large buffer for long log lines. The kernel caps it.
  system.func("int setsockopt(int, int, int, const void *, unsigned int)")(fd, SOL_SOCKET, SO_SNDBUF, wanted, wanted.byteLength);
  const address = addressOf(path);
  if (system.func("int connect(int, const void *, unsigned int)")(fd, address, address.length) !== 0) {
    const error = failure("connect");
    closeSync(fd);
    throw error;
  }
  return {
    send: (message) => void writeSync(fd, typeof message === "string" ? Buffer.from(message) : message),
    close: () => closeSync(fd),
  };
}

/**
 * `struct sockaddr_un`: the family in the machine's order, then the path; an abstract name begins
 * with a zero and has no end.
 */
function addressOf(path: string): Buffer {
  const family = Buffer.from(new Uint16Array([AF_UNIX]).buffer);
  return Buffer.concat([family, path.startsWith("@") ? Buffer.from(`\0${path.slice(1)}`) : Buffer.from(`${path}\0`)]);
}
