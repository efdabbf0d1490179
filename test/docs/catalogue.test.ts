/**
 * Checks failure-catalogue.md and guarantee-tests.md in test: every row is there, with a test or a
 * reason, and every test that a row names exists.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** How many rows each part has; they are numbered from 1. */
const COUNTS = {
  ...{ BR: 28, BM: 13, BW: 23, BS: 10, BV: 12, BT: 11, BL: 10, BA: 12, BG: 10, BH: 2 },
  ...{ K: 12, W: 12, L: 11, X: 8, C: 9, I: 20, J: 11, E: 8 },
} as const;
const FAULTS = 25;

interface Row {
  readonly id: string;
  readonly what: string;
  readonly where: string;
}

/** The cells of each row of a page's tables, without the headings. */
function rowsOf(page: string): string[][] {
  return textOf(page)
    .split("\n")
    .filter((line) => /^\| (?!(?:---|id|fault) )/.test(line))
    .map((line) => line.slice(2, -2).split(" | "));
}

const guarantees = new Map(rowsOf("docs/internals/guarantees.md") as [id: string, what: string][]);
// The row of a guarantee has only its tests, because the manual has its text.
const listed = ["test/failure-catalogue.md", "test/guarantee-tests.md"]
  .flatMap(rowsOf)
  .map(([id = "", ...cells]): Row => ({ id, what: cells.at(-2) ?? guarantees.get(id) ?? "", where: cells.at(-1) ?? "" }));

interface Reference {
  readonly id: string;
  readonly path: string;
  readonly name?: string | undefined;
  /** The id in the test's title, if it is not the row's. */
  readonly carries?: string | undefined;
}

const SIMULATOR = { path: "test/chaos/sim/sim.test.ts", name: "seed %i passes all checks" };
const REFERENCE = /`((?:src|test)\/[^`]+)`(?: "([^"]+)"| \((\w+)\))?/g;

const references = listed.flatMap(({ id, where }): Reference[] => [
  ...[...where.matchAll(REFERENCE)].map(([, path = "", name, carries]) => ({ id, path, name, carries })),
  ...(where.split("; ").includes("simulator") ? [{ id, ...SIMULATOR }] : []),
]);

/** Includes the ids within a range, such as "W1 to W8". */
function idsInTitles(source: string): string[] {
  return [...source.matchAll(/(?:\b(?:it|test|describe)(?:\.\w+)*|\))\(\s*"([^"\n]+)"/g)]
    .flatMap(([, title = ""]) => [...title.matchAll(/\b([A-Z]{1,2})([0-9]+)(?: to \1([0-9]+))?\b/g)])
    .flatMap(([, part, first, last = first]) =>
      Array.from({ length: Number(last) - Number(first) + 1 }, (_, i) => `${part}${Number(first) + i}`),
    );
}

function textOf(path: string): string {
  return existsSync(join(ROOT, path)) ? readFileSync(join(ROOT, path), "utf8") : "";
}

describe("the table of the failure catalogue", () => {
  it("has every row, once", () => {
    const wanted = Object.entries(COUNTS).flatMap(([part, count]) => Array.from({ length: count }, (_, i) => `${part}${i + 1}`));
    const numbered = listed.map(({ id }) => id).filter((id) => /^[A-Z]+[0-9]+$/.test(id));
    expect([...numbered].sort()).toEqual([...wanted].sort());
    expect(listed.length - numbered.length).toBe(FAULTS);
    expect(listed.filter(({ what }) => what.length < 10).map(({ id }) => id)).toEqual([]);
    expect([...guarantees.keys()].filter((id) => !numbered.includes(id))).toEqual([]);
  });

  it("gives each a test, or says why there is none", () => {
    const without = listed.filter(({ id }) => !references.some((reference) => reference.id === id));
    expect(without.filter(({ where }) => !/^(cannot happen here|not tested|not built)\b.{20}/.test(where)).map(({ id }) => id)).toEqual([]);
  });

  it("names files that exist, and tests that are in them", () => {
    expect(references.length).toBeGreaterThan(250);
    const missing = references.filter(({ id, path, name, carries = id }) => {
      const text = textOf(path);
      if (name !== undefined) return !text.includes(name);
      return path.endsWith(".test.ts") ? !idsInTitles(text).includes(carries) : text === "";
    });
    expect(missing).toEqual([]);
  });

  it("knows every row that some test carries in its name", () => {
    const known = new Set(listed.map(({ id }) => id));
    const files = ["src", "test"].flatMap((root) =>
      readdirSync(join(ROOT, root), { recursive: true, encoding: "utf8" })
        .filter((path) => path.endsWith(".test.ts"))
        .map((path) => `${root}/${path}`),
    );
    const strange = files.flatMap((path) =>
      textOf(path)
        .split("\n")
        .filter((line) => /^\s*(?:it|test|describe)\b/.test(line))
        .flatMap((line) => [...line.matchAll(/\bB[A-Z][0-9]+\b/g)].map(([id]) => id))
        .filter((id) => !known.has(id))
        .map((id) => `${path}: ${id}`),
    );
    expect(strange).toEqual([]);
  });
});
