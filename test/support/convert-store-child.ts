/** Converts the store in the given directory to format 2 and back, for a test to kill. */

import { silentLogger } from "../../src/base/logger.ts";
import { downgradeStoreDirectory, openStoreDirectory } from "../../src/storage/backend/index.ts";

const directory = process.argv[2] as string;
await (await openStoreDirectory(directory, { upgrade: silentLogger })).close();
await downgradeStoreDirectory(directory);
