/**
 * Records the data directory of a real etcd that was killed while entries stood in its log only, and what its clients see when it starts again:
 * `node test/golden/etcd-data/record.ts <binary> 3.6` writes `etcd-3-6.json` beside this file.
 */
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { everythingOf, ROOT_USER } from "../../support/etcd-contents.ts";
import { killedEtcd, run } from "../../support/lone-member.ts";
import { packDirectory } from "../../support/packed-directory.ts";
import { etcdKind } from "../../support/server-process.ts";

const [binary = "", version = ""] = process.argv.slice(2);
const kind = etcdKind(binary);
const directory = mkdtempSync(join(tmpdir(), "holdfast-record-"));
try {
  const dataDir = join(directory, "data");
  await killedEtcd({ kind, dataDir, keys: 150 });
  for (const file of readdirSync(join(dataDir, "member/wal"))) if (file.endsWith(".tmp")) rmSync(join(dataDir, "member/wal", file));
  const copy = join(directory, "copy");
  cpSync(dataDir, copy, { recursive: true });
  const again = await run({ kind, dataDir: copy, login: ROOT_USER });
  const about = `The data directory of an etcd ${version} that was killed, and what its clients saw when it was started again.`;
  const packed = packDirectory(dataDir, about, await everythingOf(again.url));
  await again.process.stop();
  writeFileSync(new URL(`etcd-${version.replace(".", "-")}.json`, import.meta.url), packed);
  console.log(`${packed.length} bytes`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
process.exit();
