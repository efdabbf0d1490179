/** The actions on a queue. The member builds each transaction, and the page commits it. */
import { useEffect, useRef, useState } from "preact/hooks";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { JobAction, JobRow, JobState, JobTxnResponse, QueueName } from "../contract.ts";
import { CallError, call, writeV3 } from "../member/calls.ts";
import { confirmed } from "../member/confirmation.ts";
import { allBelow, type KeyRange } from "../member/permissions.ts";
import { useResponse } from "../member/polling.ts";
import { readOnlyReason } from "../member/write-gate.ts";
import { inWords } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { ListState } from "../parts/list-state.tsx";
import { whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "./texts.ts";

const ABORTED = 10;

type Button = keyof typeof texts.jobActions;

const BUTTONS: Readonly<Record<JobState, readonly Button[]>> = {
  waiting: ["cancel"],
  delayed: ["run", "cancel"],
  active: ["abort"],
  dead: ["retry", "discard"],
};
const ACTIONS: Readonly<Record<Button, JobAction>> = { retry: "retry", run: "run", cancel: "remove", discard: "remove", abort: "abort" };

/** An action that awaits confirmation. `job` stays as the user saw it. */
export interface Task {
  readonly button: Button;
  readonly job: JobRow;
}

interface TxnResult {
  readonly succeeded?: boolean;
  readonly responses?: readonly { readonly response_txn?: TxnResult }[];
}

/** An action needs write permission on all keys of its queue. */
const keysOf = ({ prefix = "", name }: QueueName): KeyRange => allBelow(`${fromBase64(prefix)}holdfast/queues/${fromBase64(name)}/`);

export const isReadOnly = (queue: QueueName): boolean => readOnlyReason(keysOf(queue)) !== undefined;

export function JobButtons({
  queue,
  job,
  choose,
}: {
  readonly queue: QueueName;
  readonly job: JobRow;
  readonly choose: (task: Task) => void;
}) {
  return (
    <span class="buttons">
      {BUTTONS[job.state].map((button) => (
        <button
          key={button}
          type="button"
          aria-label={`${texts.jobActions[button].verb} ${inWords(fromBase64(job.id))}`}
          disabled={isReadOnly(queue)}
          onClick={() => whenUnlocked(() => choose({ button, job }))}
        >
          {texts.jobActions[button].verb}
        </button>
      ))}
    </span>
  );
}

export interface Reported {
  readonly text: string;
  /** The text holds until another client pauses or resumes the queue after this revision. */
  readonly paused: { readonly isPaused: boolean; readonly revision: number } | undefined;
}

interface DialogProps {
  readonly queue: QueueName;
  /** Receives a sentence about what was written. */
  readonly report: (text: string, paused?: Reported["paused"]) => void;
  readonly close: () => void;
}

export function TaskDialog({ queue, task: { button, job }, report, close }: DialogProps & { readonly task: Task }) {
  const { verb, done, effect } = texts.jobActions[button];
  const id = inWords(fromBase64(job.id));
  /** An earlier attempt has ended without a result, so it may have been applied. */
  const isInDoubt = useRef(false);
  const run = async (): Promise<void> => {
    const { txn } = await call("jobTxn", { ...queue, action: ACTIONS[button], key: job.key, modRevision: job.modRevision });
    const wasInDoubt = isInDoubt.current;
    isInDoubt.current = true;
    const result = txn && (await writeV3<TxnResult>("kv/txn", txn, keysOf(queue)));
    isInDoubt.current = wasInDoubt;
    if (result?.succeeded !== true)
      throw new CallError({ code: ABORTED, message: wasInDoubt ? texts.jobChangedInDoubt : texts.jobChanged });
    report(`${done} ${id}.`);
  };
  return (
    <ConfirmDialog title={`${verb} ${id}?`} verb={verb} run={run} close={close}>
      <p>{job.isInterrupted ? texts.whyInterrupted(true) : effect}</p>
      {ACTIONS[button] === "remove" && job.blockedJobs !== undefined && <p>{texts.unblocks}</p>}
    </ConfirmDialog>
  );
}

export type Pausing = keyof typeof texts.pausing;

export function PauseDialog({ queue, action, report, close }: DialogProps & { readonly action: Pausing }) {
  const { verb, done, effect } = texts.pausing[action];
  const name = inWords(fromBase64(queue.name));
  const run = async (): Promise<void> => {
    const { txn = {} } = await call("pauseTxn", { ...queue, paused: action === "pause" });
    const { header } = await writeV3<{ header: { revision: string } }>("kv/txn", txn, keysOf(queue));
    const paused = { isPaused: action === "pause", revision: Number(header.revision) };
    report(`${done} ${name}.`, paused);
  };
  return (
    <ConfirmDialog title={`${verb} ${name}?`} verb={verb} run={run} close={close}>
      <p>{effect}</p>
    </ConfirmDialog>
  );
}

/** The dead jobs that the user saw counted. Jobs that die later are left alone. */
export interface DeadJobs {
  readonly action: keyof typeof texts.allDead;
  readonly count: number;
  readonly revision: string;
}

export function AllDeadDialog({ queue, dead, ...dialog }: DialogProps & { readonly dead: DeadJobs }) {
  const { question, ...words } = texts.allDead[dead.action];
  const batch = (from: string | undefined) => call(dead.action, { ...queue, upTo: dead.revision, from });
  return <BatchDialog queue={queue} {...dialog} {...words} title={question(dead.count)} batch={batch} />;
}

export function CancelKeyDialog({ queue, line, ...dialog }: DialogProps & { readonly line: ByteText }) {
  const { question, grown, keep, ...words } = texts.cancelKey;
  const request = { ...queue, key: toBase64(line) };
  const counted = useResponse("cancelKeyCount", request);
  const batch = () => call("cancelKeyTxn", request);
  const isStillWanted = async (): Promise<boolean> => {
    const { count } = await call("cancelKeyCount", request);
    if (count <= (counted.value?.count ?? 0)) return true;
    // This answer is final. Otherwise a key that keeps getting jobs could never be cancelled.
    return confirmed({ title: question(count, inWords(line)), paragraphs: [grown], verb: words.verb, otherwise: keep });
  };
  if (counted.value !== undefined)
    return (
      <BatchDialog
        queue={queue}
        {...dialog}
        {...words}
        title={question(counted.value.count, inWords(line))}
        batch={batch}
        isStillWanted={isStillWanted}
      />
    );
  return (
    <Dialog title={words.verb} close={dialog.close}>
      <ListState of={counted} count={0} />
    </Dialog>
  );
}

interface BatchDialogProps extends DialogProps {
  readonly title: string;
  readonly verb: string;
  readonly effect: string;
  readonly done: (jobs: number) => string;
  /** Builds the next transaction, which has a nested one for each job. */
  readonly batch: (from: string | undefined) => Promise<JobTxnResponse>;
  /** Called before the first batch. False closes the dialog. */
  readonly isStillWanted?: () => Promise<boolean>;
}

function BatchDialog({ queue, title, verb, effect, done, batch, isStillWanted, report, close }: BatchDialogProps) {
  const [handled, setHandled] = useState(0);
  const [closed] = useState(() => new AbortController());
  useEffect(() => () => closed.abort(), []);
  const run = async (): Promise<void> => {
    if ((await isStillWanted?.()) === false) return;
    let total = handled;
    let from: string | undefined;
    do {
      const { txn, next } = await batch(from);
      if (txn !== undefined && !closed.signal.aborted) {
        const { responses = [] } = await writeV3<TxnResult>("kv/txn", txn, keysOf(queue));
        total += responses.filter(({ response_txn: one }) => hasWritten(one)).length;
        setHandled(total);
      }
      from = next;
    } while (from !== undefined && !closed.signal.aborted);
    report(done(total));
  };
  return (
    <ConfirmDialog title={title} verb={verb} run={run} close={close}>
      <p>{effect}</p>
      {handled > 0 && <p class="muted">{done(handled)}</p>}
    </ConfirmDialog>
  );
}

/** A transaction that has not found its job can try a second key. */
function hasWritten(result: TxnResult | undefined): boolean {
  return result !== undefined && (result.succeeded === true || hasWritten(result.responses?.[0]?.response_txn));
}
