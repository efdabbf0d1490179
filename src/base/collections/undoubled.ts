/**
 * Converts an integral double to a small integer. A number read from a Float64Array is a double,
 * and V8 would allocate one for every field that receives it.
 */
export function undoubled(value: number): number {
  const small = value | 0;
  return small === value ? small : value;
}
