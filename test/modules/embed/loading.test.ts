/**
 * What a program loads of the package, and when: that is most of what importing it and starting a
 * first member take.
 */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { beforeAll, expect, it } from "vitest";
import type * as holdfast from "../../../src/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";

const DIST = join(ROOT, "dist");

beforeAll(() => prepareBuild(), 120_000);

/** The text of a built module and of all that it imports, but not on demand. */
function loadedWith(file: string, texts = new Map<string, string>()): ReadonlyMap<string, string> {
  if (texts.has(file)) return texts;
  const text = readFileSync(file, "utf8");
  texts.set(file, text);
  for (const [, path = ""] of text.matchAll(/(?:^|;)(?:import|export|\})[^;"(]*"(\.[^"]+)"(?=;)/gm))
    loadedWith(join(dirname(file), path), texts);
  return texts;
}

it("importing the package loads the client but not the server", () => {
  const texts = [...loadedWith(join(DIST, "index.js")).values()].join("\n");
  const classes = ["EtcdClient", "RawNode", "LevelBackend", "ServerMetrics"];
  expect(classes.filter((name) => new RegExp(`class ${name}\\b|${name}=class`).test(texts))).toEqual(["EtcdClient"]);
  // Half as much as this is the API's messages.
  expect(texts.replace(/^\s*(\/\/|\/?\*).*\n/gm, "").length).toBeLessThan(575_000);
});

it("attach does not load the server", () => {
  const files = loadedWith(join(DIST, "member/embed-attach.js"));
  const texts = [...files.values()].join("\n");
  expect(texts).toContain("PSK-AES128-GCM-SHA256");
  expect(["RawNode", "LevelBackend", "ServerMetrics", "fs-native-extensions"].filter((name) => texts.includes(name))).toEqual([]);
});

it("a member is loaded on demand, and shares its classes with the program", async () => {
  const { ConfigError, EtcdError, startEtcd } = (await import(pathToFileURL(join(DIST, "index.js")).href)) as typeof holdfast;
  const error = await startEtcd({ electionTimeout: 1 }).catch((reason: unknown) => reason as Error);
  expect([error instanceof ConfigError, error instanceof EtcdError]).toEqual([true, true]);
});
