import { EtcdError, GrpcCode } from "../../../base/errors.ts";

/** An entry of one kind of log has no counterpart in the other. Nothing was changed. */
export class EntryUntranslatableError extends EtcdError {
  constructor(problem: string, options?: { cause?: unknown }) {
    super("entry-untranslatable", GrpcCode.FailedPrecondition, problem, options);
    this.name = "EntryUntranslatableError";
  }
}
