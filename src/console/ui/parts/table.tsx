/** A table that scrolls sideways on a narrow screen. */
import type { ComponentChildren } from "preact";

interface TableProps {
  readonly label: string;
  /** The titles of the columns. */
  readonly columns: readonly string[];
  /** The titles of the columns that are aligned to the end. */
  readonly numbers?: readonly string[];
  /** The rows. */
  readonly children: ComponentChildren;
}

export function Table({ label, columns, numbers = [], children }: TableProps) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: must be keyboard-scrollable.
    <div class="scrolls" tabIndex={0}>
      <table class="listing" aria-label={label}>
        <thead>
          <tr>
            {columns.map((title) => (
              <th key={title} scope="col" class={numbers.includes(title) ? "number" : undefined}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}
