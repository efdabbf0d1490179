/**
 * Maintenance actions, each with a description of its impact. Membership changes need steps outside
 * the console, so they are left to the command line.
 */
import { useState } from "preact/hooks";
import { hexId } from "../bytes/amounts.ts";
import type { MemberRow } from "../contract.ts";
import { about } from "../member/about.ts";
import { callV3 } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { Copyable } from "../parts/copy.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { Backup } from "./backup.tsx";

interface Action {
  readonly title: string;
  readonly effect: string;
  readonly command: string;
  readonly run: () => Promise<unknown>;
}

export function Actions({ rows }: { readonly rows: readonly MemberRow[] }) {
  const [action, setAction] = useState<Action | undefined>(undefined);
  const leader = rows.find((row) => row.isLeader);
  const transferees = leader?.isThis === true ? rows.filter((row) => !row.isLeader && !row.isLearner && row.status !== undefined) : [];
  const alarms = about.value?.alarms ?? [];
  const actions: Action[] = [
    ...transferees.map((transferee) => ({
      title: texts.transferLeadership(transferee.name),
      effect: texts.transferLeadershipEffect,
      command: commands.any("move-leader", hexId(transferee.id)),
      run: () => callV3("maintenance/transfer-leadership", { targetID: transferee.id }),
    })),
    {
      title: texts.defragment(about.value?.member.name ?? ""),
      effect: texts.defragmentEffect,
      command: commands.any("defrag"),
      run: () => callV3("maintenance/defragment", {}),
    },
    ...alarms.map(({ member, alarm }) => ({
      title: texts.clearAlarm(alarm),
      effect: texts.clearAlarmEffect,
      command: commands.any("alarm", "disarm"),
      run: () => callV3("maintenance/alarm", { action: "DEACTIVATE", memberID: member, alarm }),
    })),
  ];
  return (
    <section class="panel padded" aria-label={texts.maintenance}>
      <h2>{texts.maintenance}</h2>
      <div class="tools">
        {actions.map((one) => (
          <button key={one.title} type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setAction(one))}>
            {one.title} …
          </button>
        ))}
      </div>
      <div class="ways">
        <Backup />
        <div>
          <h3>{texts.addMember}</h3>
          <div class="beside">
            <Copyable text={commands.any("member", "add", "NAME", "--peer-urls=http://HOST:2380")} />
          </div>
        </div>
      </div>
      {action !== undefined && (
        <ConfirmDialog
          title={`${action.title}?`}
          verb={action.title}
          command={action.command}
          run={action.run}
          close={() => setAction(undefined)}
        >
          <p>{action.effect}</p>
        </ConfirmDialog>
      )}
    </section>
  );
}
