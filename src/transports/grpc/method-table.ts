/** Maps request paths to methods. */
import { HealthService, malformedMethod, unknownRpcMethod, unknownRpcService } from "../../api/index.ts";
import { latin1Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { CallServices } from "../../server/calls/services.contract.ts";
import { type Method, methodsIn, methodsOf } from "../calls/methods.ts";
import type { GrpcHealthService } from "./health.ts";

export class MethodTable {
  readonly #byPath = new Map<string, Method>();
  readonly #services = new Set<string>();

  constructor(services: CallServices, health: GrpcHealthService, metrics: ServerMetrics) {
    const ofHealth = methodsIn(HealthService, health as unknown as Record<string, unknown>, metrics);
    for (const method of [...methodsOf(services, metrics), ...ofHealth]) {
      this.#byPath.set(method.descriptor.path, method);
      this.#services.add(method.descriptor.service);
    }
  }

  /** Undefined for paths that name no method: see {@link errorFor}. */
  get(path: string): Method | undefined {
    return this.#byPath.get(path);
  }

  /** The error for a path that has no method. `path` has one char per byte. */
  errorFor(path: string): EtcdError {
    const text = utf8Text(latin1Bytes(path));
    const slash = text.lastIndexOf("/");
    if (!text.startsWith("/") || slash === 0) return malformedMethod(text);
    const service = text.slice(1, slash);
    return this.#services.has(service) ? unknownRpcMethod(text.slice(slash + 1), service) : unknownRpcService(service);
  }
}
