/** The theme switch. The theme follows the system until the user chooses light or dark. */
import { signal } from "@preact/signals";
import { texts } from "../texts.ts";

const THEME = "holdfast-theme";
const THEMES = ["system", "light", "dark"] as const;
type Theme = (typeof THEMES)[number];

const theme = signal<Theme>(THEMES.find((one) => one === localStorage.getItem(THEME)) ?? "system");
document.documentElement.dataset.theme = theme.peek();

export function ThemeSwitch() {
  const next = THEMES[(THEMES.indexOf(theme.value) + 1) % THEMES.length] as Theme;
  const change = (): void => {
    localStorage.setItem(THEME, next);
    document.documentElement.dataset.theme = next;
    theme.value = next;
  };
  return (
    <button
      type="button"
      class="quiet"
      aria-label={texts.themeIs(theme.value, next)}
      title={texts.themeIs(theme.value, next)}
      onClick={change}
    >
      {{ system: "◐", light: "○", dark: "●" }[theme.value]}
    </button>
  );
}
