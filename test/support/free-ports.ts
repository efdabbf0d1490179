/**
 * Ports that nobody uses now: several runs of the tests on one machine must not get in each other's
 * way.
 */
import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";

const ATTEMPTS = 50;
const PORTS = 3000;
/**
 * Each vitest worker has its own range, so that no other test takes the port of a stopped member.
 * All ranges are below the ephemeral ports, which outgoing connections could take, and above 10080,
 * which fetch rejects.
 */
const FIRST = 10_100 + PORTS * (Number(process.env.VITEST_POOL_ID ?? 0) % 4);

async function listen(port: number): Promise<Server> {
  const server = createServer();
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  return server;
}

/** Has a server listen on a port of the system's choice, and gives that. */
export async function listening(server: Server): Promise<number> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

/** The first of `count` free ports in a row. Chance keeps runs apart between asking and using. */
export async function freePorts(count: number): Promise<number> {
  let last: unknown;
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const first = FIRST + Math.floor(Math.random() * (PORTS - count));
    const servers: Server[] = [];
    try {
      for (let port = first; port < first + count; port += 1) servers.push(await listen(port));
      return first;
    } catch (error) {
      last = error;
    } finally {
      await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
    }
  }
  throw new Error(`no ${count} free ports in a row`, { cause: last });
}
