/** Rejects what an old Node, Bun or Deno cannot run, before it fails obscurely or crashes. */
import { EtcdError, GrpcCode } from "../errors.ts";
import { oldNodeMessage } from "./node-version.ts";

const RUNTIMES = {
  bun: { name: "Bun", alternatives: "startEtcd or holdfast/client" },
  deno: { name: "Deno", alternatives: "holdfast/client or an in-memory member without listen URLs" },
};

/** @throws `unsupported-runtime` if this process runs on one of `runtimes` */
export function rejectOn(runtimes: readonly (keyof typeof RUNTIMES)[], feature: string): void {
  const runtime = runtimes.find((one) => process.versions[one] !== undefined);
  if (runtime === undefined) return;
  const { name, alternatives } = RUNTIMES[runtime];
  const message = `${feature} is not supported on ${name}; run the program on Node.js, or use ${alternatives}`;
  throw new EtcdError("unsupported-runtime", GrpcCode.Unimplemented, message);
}

/** @throws `unsupported-runtime` */
export function rejectOldNode(): void {
  const message = oldNodeMessage();
  if (message !== undefined) throw new EtcdError("unsupported-runtime", GrpcCode.Unimplemented, message);
}
