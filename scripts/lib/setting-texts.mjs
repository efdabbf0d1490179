/**
 * Adds each setting's `--help` text to the published type of `startEtcd`'s configuration, so that
 * editors show it. In the source that type is derived from the settings table, and a derived type
 * cannot have comments.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

/** `built` is the compiler's output directory. */
export function writeSettingTexts(built) {
  const { buildSync } = createRequire(import.meta.url)("esbuild");
  const options = { entryPoints: [join(built, "config/settings.js")], bundle: true, platform: "node", format: "cjs", write: false };
  const [{ text }] = buildSync(options).outputFiles;
  const module = { exports: {} };
  new Function("module", "require", text)(module, createRequire(import.meta.url));
  const { SETTINGS, keyOf } = module.exports;
  const members = Object.entries(SETTINGS).map(([name, { help, default: value, shown, noEffect, deprecated }]) => {
    const standard = shown ?? (typeof value === "object" ? Object.values(value).join(",") : String(value));
    const lines = [
      help,
      ...(standard === "" ? [] : [`Default: \`${standard}\`.`]),
      ...(noEffect === undefined ? [] : [`Without effect: ${noEffect}.`]),
      `Flag: \`--${name}\`.`,
      ...(deprecated === undefined ? [] : [`@deprecated ${deprecated}`]),
    ];
    const comment = lines.map((line) => `     * ${line.replaceAll("*/", "*\\/")}\n`).join("");
    return `    /**\n${comment}     */\n    readonly ${keyOf(name)}?: OfSpec<(typeof SETTINGS)["${name}"], KindInputs> | undefined;\n`;
  });
  const file = join(built, "config/settings.d.ts");
  const declarations = readFileSync(file, "utf8");
  const made = /export type SettingInputs = \{[\s\S]*?\n\};\n/;
  if (!made.test(declarations)) throw new Error(`${file} declares the settings in another way than this expects`);
  writeFileSync(
    file,
    declarations.replace(made, () => `export interface SettingInputs {\n${members.join("")}}\n`),
  );
}
