/** The manual's generated pages are current, and its links lead somewhere. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { expect, it } from "vitest";
import { GENERATED_PAGES, type GeneratedPage, generate, pathOf } from "../../scripts/gen-docs.ts";
import { ROOT } from "../support/built.ts";

const MANUAL = readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".md"))
  .map((path) => `docs/${path}`);
const BESIDE_CODE = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" })
  .filter((path) => path.endsWith(".md"))
  .map((path) => `src/${path}`);
const PAGES = [
  ...MANUAL,
  ...BESIDE_CODE,
  "README.md",
  "CHANGELOG.md",
  "CONTRIBUTING.md",
  "SECURITY.md",
  "examples/README.md",
  "test/suites.md",
  "test/conformance/README.md",
  "test/conformance/minor-differences.md",
  "test/failure-catalogue.md",
  "test/guarantee-tests.md",
];

function proseOf(page: string): string {
  return readFileSync(join(ROOT, page), "utf8").replace(/^ *```.*?^ *```$/gms, "");
}

/** As GitHub derives them from the headings. */
function anchorsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-"),
  );
}

function linksOf(page: string): { page: string; target: string; anchor: string | undefined }[] {
  return [...proseOf(page).matchAll(/(?:\]\(|src="|srcset=")(?!https?:|mailto:)([^)"#\s]*)(?:#([^)"]*))?/g)].map(([, path, anchor]) => ({
    page,
    target: path ? posix.join(posix.dirname(page), path) : page,
    anchor,
  }));
}

it.each(Object.keys(GENERATED_PAGES) as GeneratedPage[])("the reference page %s is current", async (page) => {
  expect(readFileSync(pathOf(page), "utf8"), "run `npm run gen`").toBe(await generate(page));
});

it("all relative links and anchors resolve", () => {
  const links = PAGES.flatMap(linksOf);
  expect(links.length).toBeGreaterThan(100);
  const broken = links.filter(
    ({ target, anchor }) => !existsSync(join(ROOT, target)) || (anchor !== undefined && !anchorsOf(target).includes(anchor)),
  );
  expect(broken).toEqual([]);
});

it("the pages in the npm package link only to files in the package", () => {
  const { files } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { files: string[] };
  const isPacked = (path: string): boolean => [...files, "README.md", "LICENSE"].includes(path.split("/")[0] as string);
  const links = PAGES.filter(isPacked).flatMap(linksOf);
  expect(links.length).toBeGreaterThan(100);
  expect(links.filter(({ target }) => !isPacked(target))).toEqual([]);
});

it("the index lists every page", () => {
  const listed = new Set(linksOf("docs/README.md").map(({ target }) => target));
  expect(MANUAL.filter((page) => /^docs\/\w+\/[^/]+$/.test(page) && !listed.has(page))).toEqual([]);
});
