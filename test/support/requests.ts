/** HTTP requests of tests to members, over TLS where the URL says so. */
import * as http from "node:http";
import * as https from "node:https";

/** In PEM. */
export interface Credentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** By the beginning of their URLs (`https://host:port`). */
const members = new Map<string, Credentials>();

/** What is trusted of the member at that URL, and shown to it, from now on. */
export function setCredentials(url: string, credentials: Credentials): void {
  members.set(new URL(url).origin, credentials);
}

export function credentialsFor(url: string): Credentials | undefined {
  return members.get(new URL(url).origin);
}

/** Tokens of users, by the beginning of their members' URLs. */
const tokens = new Map<string, string>();

/** Who asks the member at that URL from now on. */
export function setToken(url: string, token: string): void {
  tokens.set(new URL(url).origin, token);
}

/** Kept connections, so many to each member. */
export class Connections {
  readonly plain: http.Agent;
  readonly secure: https.Agent;

  constructor(max: number) {
    this.plain = new http.Agent({ keepAlive: true, maxSockets: max });
    this.secure = new https.Agent({ keepAlive: true, maxSockets: max });
  }

  close(): void {
    this.plain.destroy();
    this.secure.destroy();
  }
}

/** A POST; without `connections` on a connection of its own. The body is the caller's to send. */
export function post(url: string, onAnswer: (answer: http.IncomingMessage) => void, connections?: Connections): http.ClientRequest {
  const { origin } = new URL(url);
  const token = tokens.get(origin);
  const options = { method: "POST", ...(token === undefined ? {} : { headers: { authorization: token } }) };
  if (!url.startsWith("https:")) return http.request(url, { ...options, agent: connections?.plain ?? false }, onAnswer);
  return https.request(url, { ...options, ...members.get(origin), agent: connections?.secure ?? false }, onAnswer);
}

/** What the member answers to a GET. */
export function getText(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const take = (answer: http.IncomingMessage): void => {
      const parts: Buffer[] = [];
      answer.on("data", (part: Buffer) => parts.push(part));
      answer.on("end", () => resolve(Buffer.concat(parts).toString("utf8")));
      answer.on("error", reject);
    };
    const request = url.startsWith("https:")
      ? https.get(url, { ...members.get(new URL(url).origin), agent: false }, take)
      : http.get(url, take);
    request.on("error", reject);
  });
}
