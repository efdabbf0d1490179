/** The strings of `ListState`. */
import { count } from "../bytes/amounts.ts";

export const listTexts = {
  partial: (rows: number) => (rows === 0 ? "None found so far. The list is incomplete." : `Showing ${count(rows)}. There may be more.`),
  restricted: (rows: number) =>
    rows === 0 ? "None among the keys that your roles allow you to read." : "Limited to the keys that your roles allow you to read.",
} as const;
