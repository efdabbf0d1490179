/** lease grant, revoke, timetolive, list and keep-alive. */

import { once } from "node:events";
import * as api from "../../api/index.ts";
import { isDeadlineExceeded } from "../../client/errors.ts";
import { Lease, sendKeepAlive } from "../../client/leases/lease.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import { NumberError, parseInteger } from "../cobra/flags.ts";
import { quoted } from "../cobra/go-format.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import type { Client } from "./client.ts";
import { badArguments, type Call, type Ctl, Status, withClient } from "./context.ts";
import { goJson } from "./go-json.ts";
import { GrpcError, inEtcdctlWords } from "./grpc-error.ts";
import { hexLease, type Printer } from "./printer.ts";

/** etcdctl waits this much longer than --dial-timeout for the first keep-alive response. */
const FIRST_KEEP_ALIVE_MS = 1000;

function leaseArgument(call: Call, command: string): bigint {
  const [text] = call.args;
  if (text === undefined || call.args.length > 1) {
    throw badArguments(
      command === "revoke" ? "lease revoke command needs 1 argument" : `lease ${command} command needs lease ID as argument`,
    );
  }
  try {
    return parseInteger(text, { signed: true, base: 16 });
  } catch (error) {
    if (!(error instanceof NumberError)) throw error;
    throw badArguments(`bad lease ID arg (${error.message}), expecting ID in Hex`);
  }
}

/** The header's fields, then more, in one object: how etcd's client prints lease responses. */
function flatJson(header: api.ResponseHeader | undefined, more: string): string {
  const inner = header === undefined ? "" : goJson(api.ResponseHeader, header).slice(1, -1);
  return `{${inner}${inner === "" ? "" : ","}${more}}`;
}

/** Only the header goes out in binary form. */
function headerBytes(header: api.ResponseHeader | undefined): Uint8Array {
  return api.ResponseHeader.encode(header ?? api.ResponseHeader.create());
}

function badConnection(failure: unknown): unknown {
  const error = inEtcdctlWords(failure);
  return error instanceof GrpcError ? new ExitError(Status.badConnection, error.message) : error;
}

const grant: Command<ToolIo> = {
  use: "grant <ttl>",
  short: "Creates leases",
  run: async (call) => {
    const [text] = call.args;
    if (text === undefined || call.args.length > 1) throw badArguments("lease grant command needs TTL argument");
    let ttl: bigint;
    try {
      ttl = parseInteger(text, { signed: true, base: 10 });
    } catch (error) {
      if (!(error instanceof NumberError)) throw error;
      throw badArguments(`bad TTL (${error.message})`);
    }
    await withClient(call, async (client, { printer, timeoutMs }) => {
      let response: api.LeaseGrantResponse;
      try {
        response = await client.call(api.LeaseService.leaseGrant, api.LeaseGrantRequest.create({ ttl: Number(ttl) }), { timeoutMs });
      } catch (error) {
        throw error instanceof GrpcError ? new ExitError(Status.error, `failed to grant lease (${error.message})`) : error;
      }
      const { header, id, ttl: granted } = response;
      printer.show({
        simple: () => [`lease ${hexLease(id)} granted with TTL(${granted}s)`],
        json: () => flatJson(header, `"ID":${id},"TTL":${granted},"Error":${JSON.stringify(response.error)}`),
        fields: () => [...printer.header(header), `"ID" : ${printer.lease(id)}`, `"TTL" : ${granted}`],
        protobuf: () => headerBytes(header),
      });
    });
  },
};

const revoke: Command<ToolIo> = {
  use: "revoke <leaseID>",
  short: "Revokes leases",
  run: async (call) => {
    const id = leaseArgument(call, "revoke");
    await withClient(call, async (client, { printer, timeoutMs }) => {
      let response: api.LeaseRevokeResponse;
      try {
        response = await client.call(api.LeaseService.leaseRevoke, api.LeaseRevokeRequest.create({ id }), { timeoutMs });
      } catch (error) {
        throw error instanceof GrpcError ? new ExitError(Status.error, `failed to revoke lease (${error.message})`) : error;
      }
      printer.show({
        simple: () => [`lease ${hexLease(id)} revoked`],
        json: () => goJson(api.LeaseRevokeResponse, response),
        fields: () => printer.header(response.header),
        protobuf: () => api.LeaseRevokeResponse.encode(response),
      });
    });
  },
};

const timeToLive: Command<ToolIo> = {
  use: "timetolive <leaseID> [options]",
  short: "Get lease information",
  flags: [{ name: "keys", kind: "bool", help: "Get keys attached to this lease" }],
  run: async (call) => {
    const id = leaseArgument(call, "timetolive");
    const withKeys = call.flags.bool("keys");
    await withClient(call, async (client, ctl) => {
      const request = api.LeaseTimeToLiveRequest.create({ id, keys: withKeys });
      let response: api.LeaseTimeToLiveResponse;
      try {
        response = await client.call(api.LeaseService.leaseTimeToLive, request, { timeoutMs: ctl.timeoutMs });
      } catch (error) {
        throw badConnection(error);
      }
      showTimeToLive(ctl.printer, { ...response, id }, withKeys);
    });
  },
};

function showTimeToLive(printer: Printer, response: api.LeaseTimeToLiveResponse, withKeys: boolean): void {
  const { header, id, ttl, grantedTtl, keys } = response;
  printer.show({
    simple: () => {
      if (grantedTtl === 0 && ttl === -1) return [`lease ${hexLease(id)} already expired`];
      const attached = withKeys ? `, attached keys([${keys.map((key) => Buffer.from(key).toString("utf8")).join(" ")}])` : "";
      return [`lease ${hexLease(id)} granted with TTL(${grantedTtl}s), remaining(${ttl}s)${attached}`];
    },
    json: () => {
      const list = keys.length === 0 ? "null" : JSON.stringify(keys.map((key) => Buffer.from(key).toString("base64")));
      return flatJson(header, `"id":${id},"ttl":${ttl},"granted-ttl":${grantedTtl},"keys":${list}`);
    },
    fields: () => [
      ...printer.header(header),
      `"ID" : ${printer.lease(id)}`,
      `"TTL" : ${ttl}`,
      `"GrantedTTL" : ${grantedTtl}`,
      ...keys.map((key) => `"Key" : ${quoted(key)}`),
    ],
    protobuf: () => headerBytes(header),
  });
}

const list: Command<ToolIo> = {
  use: "list",
  short: "List all active leases",
  run: (call) =>
    withClient(call, async (client, { printer }) => {
      let response: api.LeaseLeasesResponse;
      try {
        response = await client.call(api.LeaseService.leaseLeases, api.LeaseLeasesRequest.create());
      } catch (error) {
        throw badConnection(error);
      }
      const { header, leases } = response;
      printer.show({
        simple: () => [`found ${leases.length} leases`, ...leases.map(({ id }) => hexLease(id))],
        json: () => flatJson(header, `"leases":[${leases.map(({ id }) => `{"id":${id}}`).join(",")}]`),
        fields: () => [...printer.header(header), ...leases.map(({ id }) => `"ID" : ${printer.lease(id)}`)],
        protobuf: () => headerBytes(header),
      });
    }),
};

const keepAliveCommand: Command<ToolIo> = {
  use: "keep-alive [options] <leaseID>",
  short: "Keeps leases alive (renew)",
  flags: [{ name: "once", kind: "bool", help: "Send one keep-alive and exit" }],
  run: async (call) => {
    const id = leaseArgument(call, "keep-alive");
    await withClient(call, async (client, ctl) => {
      try {
        await (call.flags.bool("once") ? keepAliveOnce(client, ctl, id) : keepAliveUntilLost(client, ctl, id));
      } catch (error) {
        throw badConnection(error);
      }
    });
  },
};

async function keepAliveOnce({ library }: Client, ctl: Ctl, id: bigint): Promise<void> {
  const { response } = await sendKeepAlive(library.caller, id, undefined);
  if (response.ttl <= 0) throw api.rpcError("lease-not-found");
  showKeepAlive(ctl, response);
}

/** Like etcdctl, this also reports a lease as expired when no member confirms it in time. */
async function keepAliveUntilLost({ library: { caller } }: Client, ctl: Ctl, id: bigint): Promise<void> {
  try {
    const timeoutMs = ctl.flags.durationMs("dial-timeout") + FIRST_KEEP_ALIVE_MS;
    const { response, sentMs } = await sendKeepAlive(caller, id, { timeoutMs });
    if (response.ttl > 0) {
      showKeepAlive(ctl, response);
      const held = new Lease(caller, { id, ttlSeconds: response.ttl, sentMs, keepAlive: true });
      held.onKeepAlive = (next) => showKeepAlive(ctl, next);
      await once(held.lost, "abort");
      // A member rejected the keep-alive, for example after a change of permissions.
      const { cause } = held.lost.reason as Error;
      if (cause !== undefined) throw cause;
    }
  } catch (error) {
    if (!isDeadlineExceeded(error)) throw error;
  }
  ctl.io.stdout(`lease ${hexLease(id)} expired or revoked.\n`);
}

function showKeepAlive({ printer }: Ctl, { header, id, ttl }: api.LeaseKeepAliveResponse): void {
  printer.show({
    simple: () => [`lease ${hexLease(id)} keepalived with TTL(${ttl})`],
    json: () => flatJson(header, `"ID":${id},"TTL":${ttl}`),
    fields: () => [...printer.header(header), `"ID" : ${printer.lease(id)}`, `"TTL" : ${ttl}`],
    protobuf: () => headerBytes(header),
  });
}

export const lease: Command<ToolIo> = {
  use: "lease",
  short: "Lease related commands",
  commands: [grant, revoke, timeToLive, list, keepAliveCommand],
};
