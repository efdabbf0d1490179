/**
 * check-migration: checks a running etcd cluster, or the data directory of one member. Changes
 * nothing.
 */

import { dryRunTakeover } from "../../add-ons/offline/tools/dry-run.ts";
import * as api from "../../api/index.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { GLOBAL_FLAGS as CLIENT_FLAGS, type Ctl, withCtl } from "../ctl/context.ts";
import { problemWithFlags } from "./check-flags.ts";
import { type Call, orFail, Status } from "./context.ts";
import { dryRunLines } from "./dry-run-lines.ts";
import { findingLines, judge, type SeenMember } from "./migration-findings.ts";

export const checkMigration: Command<ToolIo> = {
  use: "check-migration [-- <etcd flags>]",
  short: "Checks whether the members of an etcd cluster can be replaced by holdfast",
  long: [
    "Without --data-dir, this queries the members of a running etcd cluster and prints the order in which to replace them.",
    "With --data-dir, this is a dry run of one member's takeover: it reads and checks all of etcd's files, also while etcd runs,",
    "and prints the disk space and time needed. It contacts no endpoint.",
    "To check etcd's flags too, append -- and those flags. ETCD_ variables are then read from this command's environment.",
    "Nothing is changed. The exit status is 1 if the check finds a problem.",
  ].join("\n"),
  flags: [
    ...CLIENT_FLAGS.filter(({ name }) => name !== "write-out" && name !== "data-dir"),
    { name: "data-dir", kind: "string", default: "", help: "etcd's data directory, for a dry run of its takeover" },
    { name: "wal-dir", kind: "string", default: "", help: "etcd's --wal-dir, if it has one" },
  ],
  run: (call) => {
    const { args, dash, flags } = call;
    if (args.length > 0 && dash !== 0)
      throw new ExitError(Status.error, `unexpected argument ${JSON.stringify(args[0])}: etcd's flags must follow --`);
    return flags.string("data-dir") === "" ? checkCluster(call) : checkDirectory(call);
  },
};

async function checkDirectory({ flags, context, args, dash }: Call): Promise<void> {
  const dataDir = flags.string("data-dir");
  const hasFlags = dash === 0;
  const problem = hasFlags ? problemWithFlags(args, context.environment) : undefined;
  if (problem !== undefined) {
    context.stdout(`${problem}\n`);
    throw new ExitError(Status.error);
  }
  const result = await orFail("open", () => dryRunTakeover(dataDir, flags.string("wal-dir") || undefined));
  context.stdout(dryRunLines(dataDir, result, hasFlags));
  if (typeof result === "string") throw new ExitError(Status.error);
}

function checkCluster(call: Call): Promise<void> {
  if (call.flags.string("wal-dir") !== "") throw new ExitError(Status.badArguments, "--wal-dir needs --data-dir");
  if (call.dash === 0) throw new ExitError(Status.badArguments, "checking etcd's flags needs --data-dir");
  return withCtl(call, async (ctl) => {
    const client = await ctl.connect();
    const { members } = await client.call(api.ClusterService.memberList, api.MemberListRequest.create({ linearizable: true }), {
      timeoutMs: ctl.timeoutMs,
    });
    const request = api.AlarmRequest.create({ action: api.AlarmAction.GET });
    const { alarms } = await client.call(api.MaintenanceService.alarm, request, { timeoutMs: ctl.timeoutMs });
    const all: SeenMember[] = [];
    // One after the other: with a connection that fails all are closed.
    for (const member of members) all.push(await seen(ctl, member));
    const findings = judge({
      members: all,
      alarms: alarms.map(({ alarm }) => (alarm === api.AlarmType.CORRUPT ? "CORRUPT" : "NOSPACE")),
    });
    call.context.stdout(findingLines(findings));
    if (findings.some(({ kind }) => kind === "stop")) throw new ExitError(Status.error);
  });
}

async function seen(ctl: Ctl, { id, name, clientUrls, isLearner }: api.Member): Promise<SeenMember> {
  const member = { id: id.toString(16), name, isLearner, clientUrls };
  if (clientUrls.length === 0) return { ...member, status: undefined };
  try {
    const client = await ctl.connect(clientUrls);
    const status = await client.call(api.MaintenanceService.status, api.StatusRequest.create(), { timeoutMs: ctl.timeoutMs });
    return {
      ...member,
      status: {
        version: status.version,
        isLeader: status.leader === id,
        databaseBytesInUse: status.dbSizeInUse,
        downgradeEnabled: status.downgradeInfo?.enabled === true,
      },
    };
  } catch {
    return { ...member, status: undefined };
  }
}
