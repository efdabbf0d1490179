/** A killed process leaves its Unix socket file behind, which prevents listening on that path. */
import { lstat, unlink } from "node:fs/promises";
import { connect } from "node:net";

/**
 * Removes the file at `path` if it is a socket without a listener. Any other file is left, and
 * listening there then fails.
 */
export async function removeStaleSocket(path: string): Promise<void> {
  const found = await socketAt(path);
  if (found === undefined || (await isListenedAt(path))) return;
  // Another process may have replaced the socket meanwhile.
  if ((await socketAt(path)) === found) await unlink(path).catch(() => undefined);
}

/** The socket's inode number, or undefined if there is no socket. */
async function socketAt(path: string): Promise<number | undefined> {
  try {
    const file = await lstat(path);
    return file.isSocket() ? file.ino : undefined;
  } catch {
    return undefined; // Listening reports what is wrong with the path.
  }
}

function isListenedAt(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    const settle = (listens: boolean): void => {
      socket.destroy();
      resolve(listens);
    };
    socket.once("connect", () => settle(true));
    // Only ECONNREFUSED proves that there is no listener. A full backlog or a permission error does
    // not.
    socket.once("error", (error: NodeJS.ErrnoException) => settle(error.code !== "ECONNREFUSED"));
  });
}
