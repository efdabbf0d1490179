/** A number from a Float64Array is a double, however small, and makes one of every field that it is put into: an allocation for each. */
export function undoubled(value: number): number {
  const small = value | 0;
  return small === value ? small : value;
}
