/**
 * Responds to a liveness probe on a client port whose member is still starting. Every other request
 * waits until the member is ready, and a probe that waited with them would get the member killed.
 */
import type { Socket } from "node:net";

const PROBE = /^GET \/livez(\/serializable_read)?(\?\S*)? HTTP\/1\.[01]\r\n/;
const REQUEST_LINE_BYTES_MAX = 256;
const ALIVE = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 3\r\nConnection: close\r\n\r\nok\n";

/** `head` is what the client has sent so far. */
export function isLivenessProbe(head: Buffer): boolean {
  return PROBE.test(head.toString("latin1", 0, REQUEST_LINE_BYTES_MAX));
}

/** Closes the connection, so that the client's next request waits like any other. */
export function respondAlive(socket: Socket): void {
  socket.resume();
  socket.write(ALIVE);
  socket.destroySoon();
}
