/** Reports options that a function does not have. */
import { closestName } from "../text/closest-name.ts";

/** Every key of `Options`, so that the compiler notices when one is added. */
export type OptionNames<Options> = Readonly<Record<keyof Options, true>>;

/** A process warning. Released programs may pass such an option, so it must not be an error. */
export function warnOfIgnoredOption(text: string): void {
  process.emitWarning(text, { type: "HoldfastWarning", code: "HOLDFAST_UNKNOWN_OPTION" });
}

/** `adviceFor` may say where an option belongs instead. */
export function warnOfUnknownOptions<Options extends object>(
  functionName: string,
  options: Options,
  known: OptionNames<Options>,
  adviceFor?: (name: string) => string | undefined,
): void {
  const names = Object.keys(known);
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || names.includes(name)) continue;
    const closest = closestName(name, names);
    const advice = adviceFor?.(name) ?? (closest === undefined ? `Its options are ${names.join(", ")}.` : `Did you mean "${closest}"?`);
    warnOfIgnoredOption(`${functionName} ignores the unknown option "${name}". ${advice}`);
  }
}
