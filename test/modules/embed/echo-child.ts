/** A thread that sends back every frame, and stands still now and then. */
import { parentPort, workerData } from "node:worker_threads";
import { Link, type LinkMemory } from "../../../src/embed/link/link.ts";

const port = parentPort as NonNullable<typeof parentPort>;
const standing = new Int32Array(new SharedArrayBuffer(4));
const link = new Link(
  "member",
  workerData as LinkMemory,
  () => port.postMessage(0),
  (kind, call, target, body, extra) => {
    if (kind === 1) Atomics.wait(standing, 0, 0, 2);
    link.send(kind, call, target, body, extra);
  },
);
port.on("message", () => link.woken());
