/** Loaded before every test file: see invariant 3 of `buffer-pool.ts`. */
import { setFullPoison } from "../../src/base/bytes/buffer-pool.ts";

setFullPoison(true);
