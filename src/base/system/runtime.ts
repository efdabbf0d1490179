/** Rejects what this runtime cannot run, before it fails obscurely or crashes. */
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
  throw unsupported(`${feature} is not supported on ${name}; run the program on Node.js, or use ${alternatives}`);
}

/** For a data directory. @throws `unsupported-runtime` under Node's permission model */
export function requireFsync(): void {
  if (process.permission === undefined) return;
  throw unsupported("a data directory needs fsync, which Node's permission model disables; run Node without --permission");
}

/**
 * Fastify compiles its routes, but is loaded only at the first request, which is too late to fail.
 * @throws `unsupported-runtime` if Node forbids that
 */
export function requireCodeGeneration(): void {
  try {
    new Function("");
  } catch {
    throw unsupported("the HTTP server generates code for its routes; run Node without --disallow-code-generation-from-strings");
  }
}

function unsupported(message: string): EtcdError {
  return new EtcdError("unsupported-runtime", GrpcCode.Unimplemented, message);
}

/** @throws `unsupported-runtime` */
export function rejectOldNode(): void {
  const message = oldNodeMessage();
  if (message !== undefined) throw unsupported(message);
}
