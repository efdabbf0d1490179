/** CI does not build the release, so this checks the step that changes to `src` can break. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, it } from "vitest";

const SCRIPT = new URL("../../scripts/release/bundle.mjs", import.meta.url).href;

it("the executable's programs include no module that looks for files beside itself", async () => {
  for (const name of ["etcd", "etcdctl", "etcdutl"]) {
    const code = `const { bundle } = await import(${JSON.stringify(SCRIPT)});
      console.log((await bundle("src/cli/${name}.ts")).inputs.filter((path) => path.startsWith("src/")).join("\\n"));`;
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", code]);
    expect(stdout).toContain(`src/cli/${name}.ts`);
    expect(stdout).not.toContain("src/base/system/require.ts");
  }
});
