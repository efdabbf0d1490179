/** Opens a connection that sends no request, as browsers and load balancers do. */
import { once } from "node:events";
import { connect } from "node:net";

/** The connection stays open until the server at `url` ends it, and blocks `server.close()`. */
export async function openUnusedConnection(url: string): Promise<void> {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname).unref();
  await once(socket, "connect");
  socket.on("error", () => socket.destroy());
  // After this response, the server has accepted the earlier connection too.
  await (await fetch(url)).arrayBuffer();
}
