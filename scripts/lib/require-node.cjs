/**
 * Ends an npm script on a Node that is too old. It repeats src/base/system/node-version.ts, because
 * such a Node cannot load TypeScript.
 */
const required = require("../../package.json").engines.node.slice(">=".length);
const padded = (version) => version.replace(/\d+/g, (part) => part.padStart(4, "0"));

if (padded(process.versions.node) < padded(required)) {
  console.error(`holdfast needs Node ${required} or newer, but this is Node ${process.versions.node}.`);
  process.exit(1);
}
