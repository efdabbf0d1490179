/**
 * Schema validation for values. Any Standard Schema validator works (zod, valibot, arktype and
 * others). They all expose the `~standard` property, so this package depends on none of them.
 */
import { InvalidUseError } from "../errors.ts";

/** What this package uses of a Standard Schema, version 1. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** For type inference only; absent at run time. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type SchemaResult<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The type that reads return. */
export type OutputOf<Schema extends StandardSchema> = NonNullable<Schema["~standard"]["types"]>["output"];
/** The type that writes accept. The schema converts it to the output type on reading. */
export type InputOf<Schema extends StandardSchema> = NonNullable<Schema["~standard"]["types"]>["input"];

export function isStandardSchema(value: unknown): value is StandardSchema {
  // Some validators are functions.
  if ((typeof value !== "object" && typeof value !== "function") || value === null) return false;
  return typeof (value as Partial<StandardSchema>)["~standard"]?.validate === "function";
}

/** @throws Error listing each invalid path */
export function validated<Output>(schema: StandardSchema<unknown, Output>, value: unknown): Output {
  const result = schema["~standard"].validate(value);
  if (result instanceof Promise) {
    result.catch(() => undefined);
    throw new InvalidUseError(`the ${schema["~standard"].vendor} schema validates asynchronously; only synchronous schemas are supported`);
  }
  if (result.issues === undefined) return result.value;
  throw new Error(result.issues.map(describeIssue).join("; "));
}

function describeIssue({ path = [], message }: SchemaIssue): string {
  const place = path.map((step) => String(typeof step === "object" ? step.key : step)).join(".");
  return place === "" ? message : `${place}: ${message}`;
}
