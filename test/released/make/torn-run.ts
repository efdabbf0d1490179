/**
 * A member that dies in the middle of a write to its log. Arguments: the checkout of the released
 * commit, the data directory. The put that tears the log is never answered; those before it are.
 */
import type { Disk } from "../../../src/base/disk.ts";
import { base64, call } from "../json-api.ts";
import { Released } from "./released.ts";

const [checkout = "", dataDir = ""] = process.argv.slice(2);
const LAST_VALUE = "never acknowledged ".repeat(500);

/** Of the write with the last value only a part reaches the disk, and the process is gone. */
function tearing(disk: Disk): Disk {
  return {
    ...disk,
    async open(path, options) {
      const file = await disk.open(path, options);
      const tear = (position: number, bytes: Uint8Array): void => {
        if (!Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).includes(LAST_VALUE)) return;
        file.writeNow(position, bytes.subarray(0, bytes.byteLength >> 1));
        process.kill(process.pid, "SIGKILL");
        // The signal may take a moment, in which nothing else may be written.
        for (;;);
      };
      return {
        read: (position, length) => file.read(position, length),
        write: (position, bytes) => {
          tear(position, bytes);
          return file.write(position, bytes);
        },
        writeNow: (position, bytes) => {
          tear(position, bytes);
          file.writeNow(position, bytes);
        },
        sync: () => file.sync(),
        syncNow: () => file.syncNow(),
        sizeBytes: () => file.sizeBytes(),
        truncate: (sizeBytes) => file.truncate(sizeBytes),
        close: () => file.close(),
      };
    },
  };
}

const released = await Released.load(checkout);
const server = await released.start("torn", dataDir, released.network(), { disk: tearing(released.disk()) });
await server.ready;
const url = server.clientUrls[0] as string;
await call(url, "/v3/lease/grant", { ID: "5", TTL: "1000000000" });
for (let i = 0; i < 12; i += 1)
  await call(url, "/v3/kv/put", { key: base64(`key/${i % 5}`), value: base64(`acknowledged ${i}`), lease: "5" });
await call(url, "/v3/kv/put", { key: base64("torn"), value: base64(LAST_VALUE) });
