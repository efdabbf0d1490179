import type { EtcdServer } from "../../src/embed/start-etcd.ts";

/**
 * Stops a member's apply loop before the entry after `lastIndex`, as a store that cannot keep up
 * does. The member still votes, replicates and commits. Returns the function that resumes the loop.
 */
export function holdApply({ server }: EtcdServer, lastIndex: number = server.appliedIndex): () => void {
  const { writer } = server.state;
  let isHeld = true;
  let resume = (): void => undefined;
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  Object.defineProperties(writer, {
    applyMayProceed: { get: () => !isHeld || server.appliedIndex < lastIndex },
    drained: { value: () => resumed },
  });
  return () => {
    isHeld = false;
    resume();
  };
}
