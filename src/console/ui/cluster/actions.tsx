/**
 * Maintenance actions, each with a description of its impact. Membership changes need steps outside
 * the console, so they are left to the command line.
 */
import { useState } from "preact/hooks";
import type { DiagnosedMember } from "../../../api/diagnostics.contract.ts";
import { hexId } from "../bytes/amounts.ts";
import { about, hasClientUrl, isRoot } from "../member/about.ts";
import { callV3 } from "../member/calls.ts";
import { commands } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { Copyable } from "../parts/copy.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "./texts.ts";

interface Action {
  readonly title: string;
  readonly effect: string;
  readonly command: string;
  readonly run: () => Promise<unknown>;
}

export function disarming(kind: string): Action {
  return {
    title: texts.clearAlarm(kind),
    effect: texts.clearAlarmEffect,
    command: commands.any("alarm", "disarm"),
    // Each member raises its own alarm, and any one of them blocks writes.
    run: () =>
      Promise.all(
        (about.value?.alarms ?? [])
          .filter(({ alarm }) => alarm === kind)
          .map(({ member, alarm }) => callV3("maintenance/alarm", { action: "DEACTIVATE", memberID: member, alarm })),
      ),
  };
}

export function ActionButton({ action: { title, effect, command, run } }: { readonly action: Action }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(() => setOpen(true))}>
        {title} …
      </button>
      {isOpen && (
        <ConfirmDialog title={`${title}?`} verb={title} command={command} run={run} close={() => setOpen(false)}>
          <p>{effect}</p>
        </ConfirmDialog>
      )}
    </>
  );
}

export function Actions({ rows }: { readonly rows: readonly DiagnosedMember[] }) {
  const leader = rows.find((row) => row.isLeader);
  const transferees = leader?.isThis === true ? rows.filter((row) => !row.isLeader && !row.isLearner && row.isUp) : [];
  const actions: Action[] = [
    ...transferees.map((transferee) => ({
      title: texts.transferLeadership(transferee.name),
      effect: texts.transferLeadershipEffect,
      command: commands.any("move-leader", hexId(transferee.id)),
      run: () => callV3("maintenance/transfer-leadership", { targetID: transferee.id }),
    })),
    ...[...new Set(about.value?.alarms.map(({ alarm }) => alarm))].map(disarming),
  ];
  return (
    <section class="panel padded" aria-label={texts.maintenance}>
      <h2>{texts.maintenance}</h2>
      <div class="tools">{isRoot.value && actions.map((action) => <ActionButton key={action.title} action={action} />)}</div>
      <div class="ways">
        <div>
          <h3>{texts.checkFromShell}</h3>
          <Copyable text={commands.any("doctor")} />
        </div>
        {hasClientUrl.value && (
          <div>
            <h3>{texts.addMember}</h3>
            <Copyable text={commands.any("member", "add", "NAME", "--peer-urls=http://HOST:2380")} />
          </div>
        )}
      </div>
    </section>
  );
}
