#!/usr/bin/env node
/** The tool for files as a process: `holdfastutl <command>`. */
import { exitOnOldNode } from "../base/system/node-version.ts";

exitOnOldNode();

// Not static imports, which an old Node would reject before it reaches the check.
void Promise.all([import("./cobra/process.ts"), import("./utl/tool.ts")]).then(([{ runProcess }, { utlTool }]) => runProcess(utlTool));
