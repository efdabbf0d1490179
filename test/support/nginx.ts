/** A real nginx as an HTTP reverse proxy. HOLDFAST_NGINX names the program if it is not Debian's. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ServerProcess } from "./server-process.ts";

const NGINX = process.env.HOLDFAST_NGINX ?? "/usr/sbin/nginx";
export const HAS_NGINX: boolean = existsSync(NGINX);

/** With the settings that etcd's streams need. nginx does not forward upgrades by default. */
export function startNginx(directory: string, routes: readonly { readonly from: string; readonly to: string }[]): ServerProcess {
  const lines = [
    // Some builds default to a group that does not exist. Without workers, the user has no effect.
    "user root;",
    "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}",
    "http { access_log off; proxy_http_version 1.1; proxy_buffering off;",
    ...["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path nginx-${kind};`),
    ...routes.map(({ from, to }) => `server { listen ${new URL(from).host}; location / { proxy_pass ${to}; } }`),
    "}",
  ];
  writeFileSync(join(directory, "nginx.conf"), lines.join("\n"));
  return new ServerProcess({ name: "nginx", command: [NGINX] }, ["-p", directory, "-c", "nginx.conf"], join(directory, "nginx.log"));
}
