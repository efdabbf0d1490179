/** The default of `StartOptions.onWarning`. */
export function warn(code: string, text: string): void {
  process.emitWarning(text, { type: "HoldfastWarning", code });
}
