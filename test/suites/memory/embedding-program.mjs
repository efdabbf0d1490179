/** A program with an embedded member. It takes the server's flags, as `--name value` pairs. */
import { startEtcd } from "holdfast";

const flag = (name) => process.argv[process.argv.indexOf(`--${name}`) + 1];
const server = await startEtcd({
  dataDir: flag("data-dir"),
  listenClientUrls: [flag("listen-client-urls")],
  advertiseClientUrls: [flag("advertise-client-urls")],
  listenPeerUrls: [],
  quotaBackendBytes: Number(flag("quota-backend-bytes")),
});
throw await server.failed;
