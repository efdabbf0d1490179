/**
 * Errors in a form that crosses between threads: a structured clone keeps neither their class nor
 * their reason.
 */
import { RPC_ERRORS, type RpcErrorReason, rpcError } from "../../api/index.ts";
import { EtcdError, type GrpcCode } from "../../base/errors.ts";
import { ConfigError, type ConfigProblem } from "../../config/config-error.ts";
import { type FailureReason, ServerFailedError } from "../../server/index.ts";

const SYSTEM_FIELDS = ["code", "syscall", "address", "port", "path"];

export interface ErrorFacts {
  readonly name: string;
  readonly message: string;
  readonly reason?: string | undefined;
  readonly grpcCode?: GrpcCode | undefined;
  /** What the system says beside the message, such as the code `EADDRINUSE` and the port. */
  readonly system?: Readonly<Record<string, string | number>> | undefined;
  readonly failure?: FailureReason | undefined;
  readonly problems?: readonly ConfigProblem[] | undefined;
}

export function factsOf(error: unknown): ErrorFacts {
  if (!Error.isError(error)) return { name: "Error", message: String(error) };
  const { name, message } = error;
  if (ConfigError.is(error)) return { name, message, problems: error.problems };
  if (EtcdError.is(error)) {
    const { reason, grpcCode, failure } = error as EtcdError & { readonly failure?: FailureReason };
    return { name, message, reason, grpcCode, failure };
  }
  const fields = SYSTEM_FIELDS.map((field) => [field, Reflect.get(error, field)]);
  return {
    name,
    message,
    system: Object.fromEntries(fields.filter(([, value]) => typeof value === "string" || typeof value === "number")),
  };
}

export function errorFrom({ name, message, reason, grpcCode, system, failure, problems }: ErrorFacts): Error {
  if (problems !== undefined) return new ConfigError(problems);
  if (failure !== undefined) return new ServerFailedError(failure, message);
  if (reason === undefined || grpcCode === undefined) return Object.assign(new Error(message), { name }, system);
  // Most are of the API, whose errors have classes of their own. Locks and elections pass them on
  // with another code.
  const [ownCode, ownMessage] = RPC_ERRORS[reason as RpcErrorReason] ?? [];
  if (ownCode === grpcCode && ownMessage === message) return rpcError(reason as RpcErrorReason);
  return Object.assign(new EtcdError(reason, grpcCode, message), { name });
}
