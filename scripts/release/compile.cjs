/**
 * Runs in the executable's Node, and writes V8's code cache for a program. The cache includes only
 * the functions at the given offsets. Without them V8 would compile during startup, and a cache of
 * all functions would take as long to read.
 */
const { readFileSync, writeFileSync } = require("node:fs");
const { Session } = require("node:inspector");
const { setFlagsFromString } = require("node:v8");
const { Script } = require("node:vm");

const [, , source, filename, output, begunFile] = process.argv;
const text = readFileSync(source, "latin1");
const script = new Script(text, { filename });
// The debugger knows a script that has run; this gives the program as a function, and does not call
// it.
script.runInThisContext();

const session = new Session();
session.connect();
let scriptId;
session.on("Debugger.scriptParsed", ({ params }) => {
  if (params.url === filename) scriptId = params.scriptId;
});
session.post("Debugger.enable");

const lineStarts = [0, ...Array.from(text.matchAll(/\n/g), ({ index }) => index + 1)];
/** Ascending offsets only. */
let line = 0;
function placeOf(offset) {
  while (lineStarts[line + 1] <= offset) line += 1;
  return { scriptId, lineNumber: line, columnNumber: offset - lineStarts[line] };
}

// Else V8 throws away what has not run for a while.
setFlagsFromString("--no-flush-bytecode");
for (const begin of JSON.parse(readFileSync(begunFile, "utf8"))) {
  // To tell where one could stop, the debugger has V8 compile the functions that lie there. Its own
  // begin with their parameters.
  const start = placeOf(begin);
  const end = placeOf(Math.min(text.length, text.indexOf("(", begin) + 2));
  session.post("Debugger.getPossibleBreakpoints", { start, end }, (error) => {
    if (error) throw new Error(error.message);
  });
  line = start.lineNumber;
}
session.post("Debugger.disable");
session.disconnect();
// Compiled code only counts under the flags that it was made with.
setFlagsFromString("--flush-bytecode");
writeFileSync(output, script.createCachedData());
