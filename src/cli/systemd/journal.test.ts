import { expect, it } from "vitest";
import { JournalStream } from "./journal.ts";

it("gives each line its priority and its module, and continues when the journal is restarted", () => {
  const journal: string[] = [];
  const elsewhere: string[] = [];
  let connections = 0;
  let broken = false;
  const stream = new JournalStream({
    connect: () => {
      connections += 1;
      if (broken) throw Object.assign(new Error("gone"), { code: "ECONNREFUSED" });
      return {
        send: (message) => {
          if (broken) throw new Error("gone");
          journal.push(String(message));
        },
        close: () => undefined,
      };
    },
    fallback: (line) => void elsewhere.push(line),
  });
  const line = '{"level":"warn","ts":"t","caller":"wal/wal.ts:9","msg":"slow fdatasync"}';
  stream.write(`${line}\n`);
  stream.write("t\terror\twal/wal.ts:9\tslow\n");
  expect(journal).toEqual([
    `MESSAGE=${line}\nPRIORITY=4\nPACKAGE=wal\nSYSLOG_IDENTIFIER=holdfast\n`,
    "MESSAGE=t\terror\twal/wal.ts:9\tslow\nPRIORITY=3\nPACKAGE=main\nSYSLOG_IDENTIFIER=holdfast\n",
  ]);
  broken = true;
  stream.write("x\n");
  expect(elsewhere).toEqual(["x\n"]);
  broken = false;
  stream.write("y\n");
  expect(journal.at(-1)).toContain("MESSAGE=y\n");
  expect(connections).toBe(3);
});
