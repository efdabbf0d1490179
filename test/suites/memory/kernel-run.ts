/**
 * `npm run suite -- kernel-memory [options of the memory suite]`: runs that suite in a guest whose
 * kernel kills a member at its limit. `--slice` sets the limit on the parent of the member's cgroup.
 */
import { runInGuest } from "../guest/guest.ts";

const options = process.argv.slice(2).filter((option) => option !== "--slice");
const quoted = options.map((option) => `'${option.replaceAll("'", "'\\''")}'`).join(" ");
const limited = "/sys/fs/cgroup/limited";
const script = `
echo +memory >/sys/fs/cgroup/cgroup.subtree_control
mkdir ${limited}
${process.argv.includes("--slice") ? `mkdir ${limited}/member` : ""}
node test/suites/memory/memory-run.ts --server /mnt/dist/cli/holdfast.cjs --cgroup ${limited} ${quoted}`;

// Only an exit ends the guest too.
process.on("SIGTERM", () => process.exit(1));

let counts = "0 passed, 1 failed";
const hasPassed = await runInGuest({
  script,
  files: ["package.json", "tsconfig.json", "dist", "node_modules", "scripts", "src", "test/bench", "test/suites/memory", "test/support"],
  timeoutMs: 6 * 3_600_000,
  onLine: (line) => {
    if (/^\d+ passed, \d+ failed/.test(line)) counts = line;
    else console.log(line);
  },
});
console.log(counts);
process.exitCode = hasPassed ? 0 : 1;
