/**
 * Members asked over the JSON API, which is the same in every build: the samples are filled,
 * recorded and compared by it.
 */
import { CONSOLE_HEADER } from "../../src/console/ui/contract.ts";
import { Connections, post } from "../support/requests.ts";
import type { RevisionTime } from "./samples.ts";

const connections = new Connections(4);

/** The answer's status and text. `token` is that of a user. */
export function send(url: string, path: string, body: object, token?: string): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const onAnswer: Parameters<typeof post>[1] = (answer) => {
      const parts: Buffer[] = [];
      answer.on("data", (part: Buffer) => parts.push(part));
      answer.on("end", () => resolve({ status: answer.statusCode ?? 0, text: Buffer.concat(parts).toString("utf8") }));
      answer.on("error", reject);
    };
    const request = post(`${url}${path}`, onAnswer, connections);
    request.on("error", reject);
    if (token !== undefined) request.setHeader("Authorization", token);
    request.end(JSON.stringify(body));
  });
}

/** One call, which must succeed. */
export async function call<T = Record<string, unknown>>(url: string, path: string, body: object, token?: string): Promise<T> {
  const { status, text } = await send(url, path, body, token);
  if (status !== 200) throw new Error(`${path} ${JSON.stringify(body)}: ${status} ${text}`);
  return JSON.parse(text) as T;
}

/** Bytes as one char each, in base64. */
export function base64(text: string): string {
  return Buffer.from(text, "latin1").toString("base64");
}

export async function login(url: string, name: string, password: string): Promise<string> {
  const { token } = await call<{ token: string }>(url, "/v3/auth/authenticate", { name, password });
  return token;
}

/** The oldest revision time that the console knows. */
export async function oldestRevisionTime(url: string): Promise<RevisionTime | undefined> {
  const headers = { "Content-Type": "application/json", [CONSOLE_HEADER]: "1" };
  const response = await fetch(`${url}/console/api/times`, { method: "POST", headers, body: '{"revisions":[],"times":[]}' });
  if (!response.ok) throw new Error(`the console's times: ${response.status} ${await response.text()}`);
  return ((await response.json()) as { oldest?: RevisionTime }).oldest;
}
