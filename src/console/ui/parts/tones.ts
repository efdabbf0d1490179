/** Each tone is a CSS class with a sign, so that color is never the only signal. */
export const SIGNS = { good: "●", warning: "▲", bad: "■", muted: "○" } as const;
export type Tone = keyof typeof SIGNS;
