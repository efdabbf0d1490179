/** Tells plaintext connections from TLS, and rejects them with a reason that the client can show. */
import type { Socket } from "node:net";
import type { Clock } from "../../base/clock.ts";
import { GrpcCode } from "../../base/errors.ts";

/** Every TLS connection starts with a handshake record (RFC 8446 section 5.1), and no HTTP request does. */
export const TLS_HANDSHAKE = 0x16;
export const SECRET_REQUIRED = "this member requires TLS; connect with its cluster secret, or with a certificate issued from it";

const LINGER_MS = 1000;

export function rejectPlaintext(socket: Socket, clock: Clock): void {
  const body = JSON.stringify({ code: GrpcCode.FailedPrecondition, message: SECRET_REQUIRED });
  const late = clock.timer(LINGER_MS, () => socket.destroy());
  socket.once("close", () => late.cancel());
  // Closing with unread data would discard the response.
  socket.resume();
  socket.end(
    `HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\nConnection: close\r\n\r\n${body}`,
  );
}
