/** A dynamic import of the library itself would bundle all of it, which is four times as large. */
export { diffLines } from "diff";
