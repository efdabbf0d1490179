/** Converts the store in the given directory from format 1, for a test to kill. */

import { silentLogger } from "../../src/base/logger.ts";
import { openStoreDirectory } from "../../src/storage/backend/index.ts";

const directory = process.argv[2] as string;
await (await openStoreDirectory(directory, { upgrade: silentLogger })).close();
