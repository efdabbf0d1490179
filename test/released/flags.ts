/** The collection of the sample `tagged`, whose indexes give a record several keys. */
export interface Flag {
  readonly id: number;
  readonly name: string;
  readonly tags: readonly string[];
  readonly aliases: readonly string[];
}

/** In the order of their IDs. */
export const FLAGS = {
  dark: { id: 1, name: "dark", tags: ["ui", "new/beta", "ui"], aliases: ["night", "dunkel"] },
  plain: { id: 2, name: "plain", tags: [], aliases: [] },
  wide: { id: 3, name: "wide", tags: ["ui"], aliases: ["full width"] },
} as const satisfies Record<string, Flag>;
