/** `embedded-member.mjs MODULE FLAGS…`: a program that passes a member's flags to `startEtcd`. */
import { pathToFileURL } from "node:url";

const [, , module, ...words] = process.argv;
const settings = {};
for (const [at, word] of words.entries()) {
  if (!word.startsWith("--") || word === "--log-level") continue;
  const value = words[at + 1]?.startsWith("--") === false ? words[at + 1] : true;
  settings[word.slice(2).replace(/-(.)/g, (_, letter) => letter.toUpperCase())] = word.endsWith("-urls") ? [value] : value;
}
const { startEtcd } = await import(pathToFileURL(module).href);
await startEtcd(settings);
