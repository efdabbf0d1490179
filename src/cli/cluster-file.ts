/** Reads `cluster.config.json`. Users write it, so each error names the file and the field. */
import { userText } from "./user-text.ts";

export interface ClusterMember {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly dataDir: string;
}

export interface Cluster {
  readonly token: string;
  readonly members: readonly ClusterMember[];
}

const MEMBER_FIELDS = ["name", "clientUrl", "peerUrl", "dataDir"] as const;

/** @throws Error with a message for the user */
export function parseClusterFile(bytes: Uint8Array, path: string): Cluster {
  try {
    const cluster = objectAt("the file", parseJson(userText(bytes)), ["token", "members"], "");
    const token = textAt("token", cluster.token);
    const { members } = cluster;
    if (!Array.isArray(members) || members.length === 0) throw wrong("members", members, "a list of at least one member");
    return { token, members: withoutDuplicates(members.map((member, at) => memberAt(`members[${at}]`, member))) };
  } catch (cause) {
    throw new Error(`${path}: ${(cause as Error).message}`, { cause });
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const { message } = error as Error;
    const position = /at position (\d+)$/.exec(message)?.[1];
    const line = position === undefined ? "" : ` (line ${text.slice(0, Number(position)).split("\n").length})`;
    throw new Error(`not valid JSON: ${message.replace(/\s+/g, " ")}${line}`);
  }
}

function memberAt(field: string, value: unknown): ClusterMember {
  const member = objectAt(field, value, MEMBER_FIELDS, `${field}.`);
  const name = textAt(`${field}.name`, member.name);
  if (/[=,]/.test(name)) throw wrong(`${field}.name`, name, 'a name without "=" and ","');
  return {
    name,
    clientUrl: urlAt(`${field}.clientUrl`, member.clientUrl),
    peerUrl: urlAt(`${field}.peerUrl`, member.peerUrl),
    dataDir: textAt(`${field}.dataDir`, member.dataDir),
  };
}

/** Other fields are allowed, such as comments. One is reported only if a known field is missing. */
function objectAt(field: string, value: unknown, known: readonly string[], prefix: string): Record<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw wrong(field, value, `an object with ${known.join(", ")}`);
  const missing = known.find((name) => !(name in value));
  const unknown = Object.keys(value).find((name) => !known.includes(name));
  if (missing !== undefined)
    throw new Error(`${prefix}${missing} is missing${unknown === undefined ? "" : `; "${unknown}" is not a known field`}`);
  return value as Record<string, unknown>;
}

function textAt(field: string, value: unknown): string {
  if (typeof value !== "string" || value === "" || value.includes("\0")) throw wrong(field, value, "a string that is not empty");
  return value;
}

function urlAt(field: string, value: unknown): string {
  const text = textAt(field, value);
  if (!/^(https?:\/\/[^/\s]+:\d+|unixs?:.+)$/.test(text)) throw wrong(field, value, 'a URL with a port, such as "http://127.0.0.1:2379"');
  return text;
}

function withoutDuplicates(members: readonly ClusterMember[]): readonly ClusterMember[] {
  const seen = new Map<string, string>();
  for (const [at, member] of members.entries()) {
    for (const name of MEMBER_FIELDS) {
      const value = member[name];
      // Port 0 lets the system choose a different one each time.
      if (name.endsWith("Url") && value.endsWith(":0")) continue;
      const key = `${name.endsWith("Url") ? "url" : name} ${value}`;
      const field = `members[${at}].${name}`;
      if (seen.has(key)) throw new Error(`${field} is ${JSON.stringify(value)}, but must differ from ${seen.get(key)}`);
      seen.set(key, field);
    }
  }
  return members;
}

function wrong(field: string, value: unknown, expected: string): Error {
  return new Error(`${field} is ${JSON.stringify(value).slice(0, 60)}, but must be ${expected}`);
}
