/** The programs that are deployed, and the requests of their users. */
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { type Endpoint, ROOT_USER } from "./endpoint.ts";

export interface Program {
  /** Node's arguments, for a built checkout. */
  words(checkout: string, host: string, dataDirectory: string): readonly string[];
  environment(dataDirectory: string): Readonly<Record<string, string>>;
  isReady(endpoint: Endpoint): Promise<boolean>;
  /** A write returns the key that it must create, exactly once. `name` is unique. */
  readonly requests: readonly ((endpoint: Endpoint, name: string) => Promise<string | undefined>)[];
}

const hosts = (count: number): string[] => Array.from({ length: count }, (_, at) => `app-${at}.app`);

/** examples/service, with a DNS name and ephemeral disks, or with a list of that many peers. */
export function service(peers: "dns" | number): Program {
  const discovery = (dataDirectory: string): Record<string, string> =>
    peers === "dns"
      ? { PEERS_DNS: "app", EPHEMERAL: "true", BACKUP_URL: pathToFileURL(join(dirname(dataDirectory), "backup")).href }
      : { PEERS: hosts(peers).join() };
  return {
    words: (checkout) => [join(checkout, "examples/service/service.js")],
    environment: (dataDirectory) => ({ ...discovery(dataDirectory), DATA: dataDirectory, CRON: "* * * * * *", LOG_LEVEL: "info" }),
    isReady: (endpoint) => endpoint.app("GET", "/holdfast/health").then(() => true),
    requests: [
      (endpoint, name) => endpoint.app("PUT", `/flags/${name}`, true).then(() => `flags/${name}`),
      (endpoint, name) => endpoint.app<{ id: string }>("POST", "/mails", { to: name }).then(({ id }) => `sent/${id}`),
      (endpoint) => endpoint.app("GET", "/holdfast/health").then(() => undefined),
    ],
  };
}

/** `holdfast join` with three founders. */
export function joinCommand(...flags: readonly string[]): Program {
  const founders = hosts(3).map((host) => `http://${host}:2380`);
  return {
    words: (checkout, host, dataDirectory) => [
      ...[join(checkout, "dist/cli/holdfast.cjs"), "join", founders.join(), `--name=${host}`, `--data-dir=${dataDirectory}`],
      ...["--listen-peer-urls=http://0.0.0.0:2380", `--initial-advertise-peer-urls=http://${host}:2380`],
      ...[
        "--listen-client-urls=http://0.0.0.0:2379",
        `--advertise-client-urls=http://${host}:2379`,
        "--bcrypt-cost=4",
        "--insecure",
        ...flags,
      ],
    ],
    environment: () => ({ ETCDCTL_USER: `${ROOT_USER.name}:${ROOT_USER.password}` }),
    isReady: (endpoint) => endpoint.isMemberReady(),
    requests: [(endpoint, name) => endpoint.member("kv/put", { key: btoa(name) }).then(() => name), read],
  };
}

/** Like etcd, a member fails a pending read when the leader changes, and etcd's clients retry it. */
async function read(endpoint: Endpoint, key: string): Promise<undefined> {
  const range = (): Promise<unknown> => endpoint.member("kv/range", { key: btoa(key) });
  await range().catch((error: unknown) => (String(error).includes("etcdserver: leader changed") ? range() : Promise.reject(error)));
}
