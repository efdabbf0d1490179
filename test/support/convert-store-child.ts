/** Converts the store in the given directory to format 2 and back, for a test to kill. */
import { downgradeStoreDirectory, openStoreDirectory } from "../../src/storage/backend/index.ts";
import { silentLogger } from "../../src/base/logger.ts";

const directory = process.argv[2] as string;
await (await openStoreDirectory(directory, { upgrade: silentLogger })).close();
await downgradeStoreDirectory(directory);
