import { readdir } from "node:fs/promises";
import { dirname } from "node:path";
import { expect, test } from "vitest";
import { staysAtCompaction } from "../../src/mvcc/key-index/key-index.ts";
import { bundle, importFaulty, plant } from "../support/faulty-code.ts";
import { MUTANTS } from "./index.ts";
import type { Mutant } from "./mutant.ts";

const KEY_INDEX = "src/mvcc/key-index/key-index.ts";
const FAULT = "compaction-removes-tombstone-at-c";

test("a mutant affects only the module that was imported with it", async () => {
  const mutated = await importFaulty<typeof import("../../src/mvcc/key-index/key-index.ts")>([FAULT], KEY_INDEX);
  const sound = await importFaulty<typeof import("../../src/mvcc/key-index/key-index.ts")>([], KEY_INDEX);
  expect([mutated, sound, { staysAtCompaction }].map((module) => module.staysAtCompaction(5, 0, 5))).toEqual([false, true, true]);
});

test("nothing of a bundle is left when it is not needed any more", async () => {
  const made = await bundle([FAULT], [KEY_INDEX]);
  const directory = dirname(made.paths[0] as string);
  expect(await readdir(directory)).toEqual(["key-index.mjs"]);
  await made[Symbol.asyncDispose]();
  await expect(readdir(directory)).rejects.toThrow("ENOENT");
});

test("a mutant whose text is missing or ambiguous is rejected with advice", async () => {
  const mutant = (from: string, file = KEY_INDEX): Mutant => ({
    name: "a-fault",
    breaks: "what was promised",
    edits: [{ file, from, to: "" }],
  });
  await expect(plant([mutant("no such text")])).rejects.toThrow(
    /mutant a-fault cannot be planted: .* stands 0 times in src\/mvcc\/key-index\/key-index\.ts/,
  );
  await expect(plant([mutant(": number")])).rejects.toThrow(/stands \d+ times/);
  await expect(plant([mutant("x", "src/mvcc/no-such-file.ts")])).rejects.toThrow("there is no src/mvcc/no-such-file.ts");
  await expect(plant([mutant("no such text")])).rejects.toThrow("what was promised");
});

test("a bundle that lacks the mutated file is rejected", async () => {
  await expect(bundle([FAULT], ["src/base/ids.ts"])).rejects.toThrow(`can notice nothing of ${FAULT}`);
});

test("an unknown mutant name is rejected with the list of names", async () => {
  await expect(bundle(["no-such-fault"], [KEY_INDEX])).rejects.toThrow(FAULT);
});

test("every mutant has a name of its own", () => {
  expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
});
