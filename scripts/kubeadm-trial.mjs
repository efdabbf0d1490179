/** `npm run kubeadm-trial [-- options]`: follows docs/guides/replacing-etcd.md. See docs/internals/testing.md. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { prepareModules, ROOT } from "./lib/setup.mjs";

prepareModules();
// The trial has a network of its own, and all its processes end with it.
const namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
const trial = [process.execPath, "--import", "tsx", join(ROOT, "test/backup/takeover/kubeadm/main.ts")];
const { status, error } = spawnSync("unshare", [...namespaces, ...trial, ...process.argv.slice(2)], { stdio: "inherit" });
if (error !== undefined) throw error;
process.exitCode = status ?? 1;
