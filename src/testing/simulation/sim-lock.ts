/**
 * A simulated directory lock. A process holds it until it dies, releases it, or the lock is
 * deleted.
 */
import { DataDirectoryLockedError, type DirectoryLock, DirectoryLostError } from "../../storage/backend/index.ts";

/** A process. */
interface Holder {
  readonly dead: boolean;
}

export class SimLock {
  #holder: Holder | undefined;

  /** @throws DataDirectoryLockedError */
  take(process: Holder): DirectoryLock {
    if (this.#holder?.dead === false) throw new DataDirectoryLockedError("the simulated one", undefined);
    this.#holder = process;
    return {
      confirm: () => {
        if (this.#holder !== process) throw new DirectoryLostError("the simulated one", "it was deleted");
      },
      close: async () => {
        if (this.#holder === process) this.#holder = undefined;
      },
    };
  }

  delete(): void {
    this.#holder = undefined;
  }
}
