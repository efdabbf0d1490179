/**
 * A proxy that takes the first part of a path away, for calls and for sockets, as people put it
 * before many servers.
 */
import { createServer, request } from "node:http";
import { type AddressInfo, connect } from "node:net";

/** Serves what is at `target` below `path`, which ends with a slash. */
export async function proxyBelow(
  path: string,
  target: string | (() => string),
  { sockets = true } = {},
): Promise<{ readonly url: string } & AsyncDisposable> {
  const where = (): URL => new URL(typeof target === "string" ? target : target());
  const inner = (url: string | undefined): string | undefined => (url?.startsWith(path) ? url.slice(path.length - 1) : undefined);
  const server = createServer((from, to) => {
    const rest = inner(from.url);
    if (rest === undefined) {
      to.writeHead(404).end("not below this path");
      return;
    }
    const { hostname, port } = where();
    const onward = request({ hostname, port, path: rest, method: from.method, headers: from.headers }, (answer) => {
      to.writeHead(answer.statusCode ?? 502, answer.rawHeaders);
      answer.pipe(to);
    });
    onward.on("error", () => to.destroy());
    from.pipe(onward);
  });
  server.on("upgrade", (from, socket, head) => {
    const rest = inner(from.url);
    if (rest === undefined || !sockets) return void socket.destroy();
    const { hostname, port } = where();
    const onward = connect(Number(port), hostname);
    const lines = Array.from({ length: from.rawHeaders.length / 2 }, (_, i) => `${from.rawHeaders[2 * i]}: ${from.rawHeaders[2 * i + 1]}`);
    onward.write(`GET ${rest} HTTP/1.1\r\n${lines.join("\r\n")}\r\n\r\n`);
    onward.write(head);
    onward.pipe(socket).pipe(onward);
    for (const one of [onward, socket]) one.on("error", () => onward.destroy());
    onward.on("close", () => socket.destroy());
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`,
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
