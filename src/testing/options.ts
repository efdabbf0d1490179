import { CONFIG_KEYS } from "../config/index.ts";

/** For a member's setting that was passed as an option of the test kit. */
export function adviceForSetting(name: string): string | undefined {
  return CONFIG_KEYS.includes(name) ? `pass it as { config: { ${name} } }` : undefined;
}
