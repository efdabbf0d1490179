#!/usr/bin/env node
/** The client tool as a process: `holdfastctl <command>`. */
import { exitOnOldNode } from "../base/system/node-version.ts";

exitOnOldNode();

// Not static imports, which an old Node would reject before it reaches the check.
void Promise.all([import("./cobra/process.ts"), import("./ctl/tool.ts")]).then(([{ runProcess }, { ctlTool }]) => runProcess(ctlTool));
