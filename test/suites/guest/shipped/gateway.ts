/** Requests to a member's JSON gateway. On an emulated CPU, curl starts far faster than Node. */
import assert from "node:assert/strict";
import type { SystemdGuest } from "../systemd-guest.ts";
import { retried } from "./check.ts";

export interface Member {
  readonly port: number;
  readonly ca: string;
  /** The path of the client's certificate and key, without `.crt` and `.key`. */
  readonly identity: string;
}

const key = btoa("greeting");
const value = btoa("hello");

/** Retries until the member responds with success. */
export async function request<T>(guest: SystemdGuest, { port, ca, identity }: Member, path: string, body: object = {}): Promise<T> {
  const curl = `curl --silent --show-error --fail --max-time 60 --cacert ${ca} --cert ${identity}.crt --key ${identity}.key`;
  return JSON.parse(await guest.run(retried(`${curl} --data '${JSON.stringify(body)}' https://127.0.0.1:${port}/v3/${path}`)));
}

export async function writeGreeting(guest: SystemdGuest, member: Member): Promise<void> {
  await request(guest, member, "kv/put", { key, value });
}

export async function requireGreeting(guest: SystemdGuest, member: Member): Promise<void> {
  const { kvs } = await request<{ kvs?: { value: string }[] }>(guest, member, "kv/range", { key });
  assert.equal(kvs?.[0]?.value, value, `the member on port ${member.port} has lost the write`);
}
