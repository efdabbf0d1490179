/** A proxy that takes the first part of a path away, as people put it before many servers. */
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";

/** Serves what is at `target` below `path`, which ends with a slash. */
export async function proxyBelow(path: string, target: string | (() => string)): Promise<{ readonly url: string } & AsyncDisposable> {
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
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`,
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
