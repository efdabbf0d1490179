/** Distributed tracing, loaded only when enabled. */
import type { Tracer, TracerOptions } from "./tracer.ts";

export type { Tracer, TracerOptions } from "./tracer.ts";

/** See `tracer.ts`. */
export async function createTracer(options: TracerOptions): Promise<Tracer> {
  const { Tracer: Loaded } = await import("./tracer.ts");
  return new Loaded(options);
}
