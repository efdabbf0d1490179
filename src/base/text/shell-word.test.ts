import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { shellWord } from "./shell-word.ts";

test("a shell reads the same word again", () => {
  expect(shellWord("/var/lib/n1.etcd")).toBe("/var/lib/n1.etcd");
  for (const word of ["/var/lib/my data", "it's", '$HOME `id` \\ " ; &', "", "-x", "ümlaut\nline"]) {
    expect(execFileSync("sh", ["-c", `printf '<%s>' ${shellWord(word)}`], { encoding: "utf8" })).toBe(`<${word}>`);
  }
});
