/** The connections to a bucket: direct, or through the proxy that `HTTPS_PROXY` names. */
import { Agent, type AgentOptions } from "node:https";
import type { Socket } from "node:net";
import { systemClock } from "../../../base/system/clock.ts";
import { ArchiveError, messageOf } from "../errors.ts";

/** Shorter than the SDK's timeout, which neither names the proxy nor closes its socket. */
const TUNNEL_MS = 4500;

/** @throws ArchiveError if `HTTPS_PROXY` is invalid. Node would connect directly. */
export function httpsAgentOf(options: AgentOptions): Agent {
  const { https_proxy, HTTPS_PROXY, no_proxy, NO_PROXY } = process.env;
  const given = https_proxy || HTTPS_PROXY;
  if (!given) return new Agent(options);
  // As for curl and Go, `host:port` is an http URL.
  const proxy = URL.parse(given.includes("://") ? given : `http://${given}`);
  // No message shows the value, which may have a password.
  if (proxy === null || !/^https?:$/.test(proxy.protocol)) throw new ArchiveError("HTTPS_PROXY is not an http:// or https:// URL");
  const agent = new Agent({ ...options, proxyEnv: { HTTPS_PROXY: proxy.href, NO_PROXY: no_proxy || NO_PROXY } });
  const connect = agent.createConnection.bind(agent);
  agent.createConnection = (target, onTunnel) => {
    // Node calls back only for a tunnel.
    const connection = connect(target, (error, socket) => {
      deadline.cancel();
      if (error) {
        // Node leaves the connection open if the proxy has responded.
        socket.destroy();
        error.message = `${messageOf(error)} (through the proxy ${proxy.origin}; to connect directly, add ${target.host} to NO_PROXY)`;
      }
      onTunnel?.(error, socket);
    }) as Socket;
    // Node's own timeout ends before the TLS handshake. A direct connection is already in the pool.
    const deadline = systemClock({ unref: true }).timer(TUNNEL_MS, () => {
      const pooled = [agent.sockets, agent.freeSockets].flatMap((pool) => Object.values(pool).flat());
      if (!pooled.includes(connection)) connection.destroy(Object.assign(new Error("the tunnel timed out"), { code: "ETIMEDOUT" }));
    });
    return connection;
  };
  return agent;
}
