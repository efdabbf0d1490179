import { execFileSync } from "node:child_process";
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { eventually } from "../../test/support/waiting.ts";
import { logDrops } from "../base/system/log-drops.ts";
import { LogOutputs } from "./log-outputs.ts";

it("buffers for a pipe that is not read, then drops and counts, and resumes with whole lines", async () => {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-log-"));
  const path = join(directory, "pipe");
  execFileSync("mkfifo", [path]);
  const reader = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  onTestFinished(() => {
    closeSync(reader);
    rmSync(directory, { recursive: true });
  });
  const outputs = new LogOutputs();
  const stream = outputs.open(path);
  const before = logDrops.lines;
  outputs.onResumed = (lines) => stream.write(`dropped ${lines}\n`);
  const lines = Array.from({ length: 600 }, (_, i) => `${String(i).padEnd(9999, ".")}\n`);
  for (const line of lines) stream.write(line);
  const dropped = logDrops.lines - before;
  expect(dropped).toBeGreaterThan(100);
  expect(dropped).toBeLessThan(200);

  let text = "";
  const piece = Buffer.alloc(1 << 16);
  await eventually("the end of the log", () => {
    while (!text.endsWith(`dropped ${dropped}\n`)) {
      text += piece.toString("latin1", 0, readSync(reader, piece));
      stream.write("");
    }
    return true;
  });
  expect(text.startsWith(lines.slice(0, 400).join(""))).toBe(true);
  expect(text.split("\n").filter((line) => line.length !== 9999)).toEqual([`dropped ${dropped}`, ""]);
});
