/** Rejects the features that Bun and Deno cannot run, before they fail obscurely or crash. */
import { EtcdError, GrpcCode } from "../errors.ts";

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
