/**
 * Another process that opens a member's directories: prints `serves`, or the reason of the error
 * that it was refused with, and ends when its input does. Argument: the configuration as JSON.
 */
import { writeSync } from "node:fs";
import { startEtcd } from "../../src/embed/start-etcd.ts";

try {
  const server = await startEtcd(JSON.parse(process.argv[2] as string));
  await server.ready;
  writeSync(1, "serves\n");
  process.stdin.resume().on("end", () => void server.close());
} catch (error) {
  writeSync(1, `${(error as { reason?: string }).reason ?? String(error)}\n`);
}
