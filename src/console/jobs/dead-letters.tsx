/** A queue's dead letters. Retry and Discard write the same keys as the client's `WorkQueue`. */

import { useState } from "preact/hooks";
import { plural } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, toBase64 } from "../bytes/byte-text.ts";
import type { KeyRow } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { CallError, callV3 } from "../member/calls.ts";
import { useResponse } from "../member/polling.ts";
import { inWords } from "../parts/commands.ts";
import { ConfirmDialog } from "../parts/confirm-dialog.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { Table } from "../parts/table.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import { texts } from "../texts.ts";
import { recordOf } from "./records.ts";
import { zonedMoment } from "./zoned-time.ts";

const EVERY_MS = 3000;
const SHOWN = 100;
const TIME_DIGITS = 15;
const ABORTED = 10;
const ACTIONS = ["retry", "discard"] as const;

interface Task {
  readonly action: (typeof ACTIONS)[number];
  readonly letter: KeyRow;
  /** Percent-encoded, as in the keys. */
  readonly id: ByteText;
}

export function DeadLetters({ name, folder }: { readonly name: ByteText; readonly folder: ByteText }) {
  const dead = `${folder}dead/`;
  const { value, error, at, reload } = useResponse("keys", { prefix: toBase64(dead), limit: SHOWN, valueBytes: 4096 }, { every: EVERY_MS });
  const [task, setTask] = useState<Task>();
  const title = texts.deadLettersOf(name);
  return (
    <section class="panel padded" aria-label={title}>
      <h2>{title}</h2>
      <ErrorMessage error={error} at={at} />
      {value !== undefined && <p class="muted">{value.count === 0 ? texts.noDeadLetters : texts.whatDeadLettersAre}</p>}
      {value !== undefined && value.count > 0 && (
        <Table label={title} columns={[texts.id, texts.failedAt, texts.attempts, texts.lastError, texts.action]}>
          {value.keys.map((letter) => {
            const id = fromBase64(letter.key).slice(dead.length);
            const record = recordOf(letter.value);
            const failedAt = record.number("failedAt");
            return (
              <tr key={letter.key}>
                <td>
                  <a class="name" href={addressOf({ page: "keys", prefix: `${folder}jobs/`, key: `${folder}jobs/${id}` })}>
                    {idText(id)}
                  </a>
                </td>
                <td class="one-line">{failedAt !== undefined && zonedMoment(failedAt, memberNow.value)}</td>
                <td>{record.number("attempt")}</td>
                <td class="name">{record.text("error")}</td>
                <td class="buttons">
                  {ACTIONS.map((action) => (
                    <button
                      key={action}
                      type="button"
                      aria-label={`${texts[action]} ${idText(id)}`}
                      disabled={!allowWriting.value}
                      onClick={() => whenUnlocked(() => setTask({ action, letter, id }))}
                    >
                      {texts[action]} …
                    </button>
                  ))}
                </td>
              </tr>
            );
          })}
        </Table>
      )}
      {value !== undefined && value.count > SHOWN && <p class="muted">{texts.andMore(plural(value.count - SHOWN, "job"))}</p>}
      {task !== undefined && (
        <ConfirmDialog
          title={`${texts[task.action]} ${idText(task.id)}?`}
          verb={texts[task.action]}
          run={() => resolve(folder, task).finally(reload)}
          close={() => setTask(undefined)}
        >
          <p>{task.action === "retry" ? texts.retryEffect : texts.discardEffect}</p>
        </ConfirmDialog>
      )}
    </section>
  );
}

function idText(id: ByteText): string {
  return inWords(id.replace(/%([0-9a-f]{2})/gi, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16))));
}

/** Writes only if the dead letter is still the one that the user saw. */
async function resolve(folder: ByteText, { action, letter, id }: Task): Promise<void> {
  const due = String(Math.floor(memberNow.value)).padStart(TIME_DIGITS, "0");
  const revive = { request_put: { key: toBase64(`${folder}ready/${due}-0000/${id}`), value: toBase64('{"attempt":0,"failures":0}') } };
  const discard = { request_delete_range: { key: toBase64(`${folder}jobs/${id}`) } };
  const { succeeded } = await callV3<{ readonly succeeded?: boolean }>("kv/txn", {
    compare: [{ key: letter.key, result: "EQUAL", target: "MOD", mod_revision: letter.modRevision }],
    success: [{ request_delete_range: { key: letter.key } }, action === "retry" ? revive : discard],
  });
  if (succeeded !== true) throw new CallError({ code: ABORTED, message: texts.jobChanged });
}
