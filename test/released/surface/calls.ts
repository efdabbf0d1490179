/**
 * Calls of every route and method, the same to every build, and what came back: its status and its
 * form, without what differs from run to run.
 */
import * as http2 from "node:http2";
import type { EtcdConfig } from "../../../src/index.ts";
import { base64 } from "../json-api.ts";

/** In a body `"$path.field"` stands for that field of the last answer from that path. */
export interface Step {
  readonly path: string;
  readonly body?: Readonly<Record<string, unknown>>;
  /** Of root, from the step on that gave it. */
  readonly withToken?: boolean;
}

/**
 * Names of the members of an answer and what they are: a list by what its elements have together.
 */
export type Form = string | readonly Form[] | { readonly [name: string]: Form };

export interface Answer {
  readonly path: string;
  readonly status: number;
  readonly form: Form;
}

const ALL = { key: "AA==", range_end: "AA==" };
const a = base64("a");
const b = base64("b");
const root = (path: string, body: Readonly<Record<string, unknown>> = {}): Step => ({ path, body, withToken: true });

/** Without `body` they are GET requests. */
export const STEPS: readonly Step[] = [
  { path: "/v3/lease/grant", body: { ID: "1", TTL: "600" } },
  { path: "/v3/kv/put", body: { key: a, value: a, lease: "1" } },
  { path: "/v3/kv/put", body: { key: a, value: b, ignore_lease: true, prev_kv: true } },
  { path: "/v3/kv/range", body: { ...ALL, limit: "9", sort_order: "DESCEND", sort_target: "MOD", serializable: true, revision: "3" } },
  {
    path: "/v3/kv/txn",
    body: {
      compare: [
        { key: a, target: "VERSION", result: "GREATER", version: "1" },
        { key: a, target: "VALUE", result: "EQUAL", value: b },
        { key: a, target: "LEASE", result: "EQUAL", lease: "1" },
        { key: a, target: "MOD", result: "NOT_EQUAL", mod_revision: "1" },
        { key: a, target: "CREATE", result: "LESS", create_revision: "9" },
      ],
      success: [
        { requestRange: { key: a } },
        { requestPut: { key: b, value: b, prev_kv: true } },
        { requestDeleteRange: { key: base64("c"), prev_kv: true } },
        { requestTxn: { success: [{ requestRange: { key: a, count_only: true } }] } },
      ],
    },
  },
  { path: "/v3/holdfast/usage", body: { prefix: a, limit: "5" } },
  { path: "/v3/watch", body: { create_request: { key: a, start_revision: "2", prev_kv: true, filters: ["NODELETE"] } } },
  { path: "/v3/kv/deleterange", body: { key: a, prev_kv: true } },
  { path: "/v3/kv/compaction", body: { revision: "3", physical: true } },
  { path: "/v3/lease/keepalive", body: { ID: "1" } },
  { path: "/v3/lease/timetolive", body: { ID: "1", keys: true } },
  { path: "/v3/kv/lease/timetolive", body: { ID: "1" } },
  { path: "/v3/lease/leases", body: {} },
  { path: "/v3/kv/lease/leases", body: {} },
  { path: "/v3/lock/lock", body: { name: a, lease: "1" } },
  { path: "/v3/lock/unlock", body: { key: "$/v3/lock/lock.key" } },
  { path: "/v3/election/campaign", body: { name: b, lease: "1", value: a } },
  { path: "/v3/election/leader", body: { name: b } },
  { path: "/v3/election/observe", body: { name: b } },
  { path: "/v3/election/proclaim", body: { leader: "$/v3/election/campaign.leader", value: b } },
  { path: "/v3/election/resign", body: { leader: "$/v3/election/campaign.leader" } },
  { path: "/v3/lease/revoke", body: { ID: "1" } },
  { path: "/v3/kv/lease/revoke", body: { ID: "1" } },
  { path: "/v3/cluster/member/add", body: { peerURLs: ["http://learner.test:2380"], isLearner: true } },
  { path: "/v3/cluster/member/update", body: { ID: "$/v3/cluster/member/add.member.ID", peerURLs: ["http://moved.test:2380"] } },
  { path: "/v3/cluster/member/promote", body: { ID: "$/v3/cluster/member/add.member.ID" } },
  { path: "/v3/cluster/member/list", body: { linearizable: true } },
  { path: "/v3/cluster/member/remove", body: { ID: "$/v3/cluster/member/add.member.ID" } },
  { path: "/v3/maintenance/status", body: {} },
  { path: "/v3/maintenance/alarm", body: { action: "ACTIVATE", alarm: "NOSPACE", memberID: "7" } },
  { path: "/v3/maintenance/alarm", body: { action: "DEACTIVATE", alarm: "NOSPACE", memberID: "7" } },
  { path: "/v3/maintenance/defragment", body: {} },
  { path: "/v3/maintenance/hash", body: {} },
  { path: "/v3/maintenance/hashkv", body: { revision: "4" } },
  { path: "/v3/maintenance/snapshot", body: {} },
  { path: "/v3/maintenance/transfer-leadership", body: { targetID: "7" } },
  { path: "/v3/maintenance/downgrade", body: { action: "VALIDATE", version: "3.6.0" } },
  { path: "/v3/auth/user/add", body: { name: "root", password: "pw" } },
  { path: "/v3/auth/role/add", body: { name: "root" } },
  { path: "/v3/auth/user/grant", body: { user: "root", role: "root" } },
  { path: "/v3/auth/enable", body: {} },
  { path: "/v3/auth/authenticate", body: { name: "root", password: "pw" } },
  root("/v3/auth/status"),
  root("/v3/auth/role/grant", { name: "root", perm: { permType: "READWRITE", key: a, range_end: b } }),
  root("/v3/auth/role/get", { role: "root" }),
  root("/v3/auth/role/revoke", { role: "root", key: a, range_end: b }),
  root("/v3/auth/role/list"),
  root("/v3/auth/user/changepw", { name: "root", password: "other" }),
  { path: "/v3/auth/authenticate", body: { name: "root", password: "other" } },
  root("/v3/auth/user/get", { name: "root" }),
  root("/v3/auth/user/list"),
  root("/v3/auth/disable"),
  { path: "/v3/auth/user/revoke", body: { name: "root", role: "root" } },
  { path: "/v3/auth/role/delete", body: { role: "root" } },
  { path: "/v3/auth/user/delete", body: { name: "root" } },
  ...["/version", "/health", "/livez", "/readyz", "/metrics", "/debug/vars", "/debug/pprof/"].map((path) => ({ path })),
  ...["serializable_read"].map((check) => ({ path: `/livez/${check}` })),
  ...["data_corruption", "serializable_read", "linearizable_read", "non_learner"].map((check) => ({ path: `/readyz/${check}` })),
  { path: "/v3beta/kv/range", body: { key: a } },
];

/** On the port for members. */
export const PEER_STEPS: readonly Step[] = [{ path: "/members" }, { path: "/version" }];

/** How the member is started that they are put to. */
export const SURFACE_CONFIG: EtcdConfig = {
  inMemory: true,
  listenClientUrls: ["http://127.0.0.1:0"],
  listenPeerUrls: ["http://127.0.0.1:0"],
  enablePprof: true,
  bcryptCost: 4,
  strictReconfigCheck: false,
};

export async function play(url: string, steps: readonly Step[]): Promise<Answer[]> {
  const last = new Map<string, Record<string, unknown>>();
  const answers: Answer[] = [];
  for (const { path, body, withToken } of steps) {
    const text = JSON.stringify(body)?.replace(/"\$([^".]+)\.([^"]+)"/g, (_, from: string, field: string) => {
      const found = field.split(".").reduce<unknown>((value, name) => (value as Record<string, unknown>)[name], last.get(from));
      return JSON.stringify(found);
    });
    const token = withToken === true ? String(last.get("/v3/auth/authenticate")?.token) : "";
    const { status, first } = await ask(`${url}${path}`, text, token);
    if (typeof first === "object") last.set(path, first);
    answers.push({ path, status, form: typeof first === "string" ? textForm(path, first) : formOf(first) });
  }
  return answers;
}

/** The answer, of a stream its first message; a text if it is no JSON. */
async function ask(
  url: string,
  body: string | undefined,
  token: string,
): Promise<{ status: number; first: Record<string, unknown> | string }> {
  const response = await fetch(url, body === undefined ? {} : { method: "POST", body, headers: { Authorization: token } });
  const { status } = response;
  let text = "";
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk).toString("latin1");
    // Streams tell of their beginning first, where they have something to tell later.
    const message = text
      .split("\n")
      .find((line, at, lines) => at < lines.length - 1 && line.startsWith('{"result"') && !line.includes('"created":true'));
    if (message === undefined) continue;
    return { status, first: JSON.parse(message) };
  }
  try {
    return { status, first: JSON.parse(text) };
  } catch {
    return { status, first: text };
  }
}

/** Of metrics their names and kinds. */
function textForm(path: string, text: string): Form {
  if (path !== "/metrics") return "text";
  return Object.fromEntries([...text.matchAll(/^# TYPE (\S+) (\S+)$/gm)].map(([, name, kind]) => [name as string, kind as string]));
}

function formOf(value: unknown): Form {
  if (Array.isArray(value)) return value.length === 0 ? [] : [value.map(formOf).reduce(joined)];
  if (typeof value !== "object" || value === null) return typeof value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, formOf(part)]));
}

function joined(one: Form, other: Form): Form {
  return typeof one === "object" && typeof other === "object" ? ({ ...one, ...other } as Form) : one;
}

const DEADLINE = "2S";

/**
 * gRPC status of an empty request to each of the paths. Those that go on for ever end by their
 * deadline.
 */
export async function callEach(url: string, paths: readonly string[]): Promise<Readonly<Record<string, number>>> {
  const session = http2.connect(url);
  const status = (path: string): Promise<number> =>
    new Promise((resolve, reject) => {
      const stream = session.request({
        ":method": "POST",
        ":path": path,
        "content-type": "application/grpc",
        te: "trailers",
        "grpc-timeout": DEADLINE,
      });
      const onFields = (fields: http2.IncomingHttpHeaders): void => {
        if (fields["grpc-status"] !== undefined) resolve(Number(fields["grpc-status"]));
      };
      stream.on("response", onFields);
      stream.on("trailers", onFields);
      stream.on("error", reject);
      stream.on("close", () => reject(new Error(`${path} ended without a status`)));
      stream.resume();
      stream.end(Buffer.alloc(5));
    });
  try {
    return Object.fromEntries(await Promise.all(paths.map(async (path) => [path, await status(path)] as const)));
  } finally {
    session.destroy();
  }
}
