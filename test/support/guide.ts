/** Reads commands from the guide, so that tests run exactly what operators run. */
import { readFileSync } from "node:fs";

/** The shell blocks between a heading of `docs/PAGE.md` and the next heading. */
export function shellBlocks(page: string, heading: string): readonly [string, ...string[]] {
  const text = readFileSync(new URL(`../../docs/${page}.md`, import.meta.url), "utf8");
  const section = text.split(/^##+ /m).find((part) => part.startsWith(`${heading}\n`)) ?? "";
  const [first, ...others] = [...section.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block = ""]) => block);
  if (first === undefined) throw new Error(`${page}.md has no shell block under "${heading}"`);
  return [first, ...others];
}
