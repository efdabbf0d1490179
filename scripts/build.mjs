/** `npm run build` builds `dist` from `src`. */
import { rebuild } from "./lib/setup.mjs";

rebuild();
