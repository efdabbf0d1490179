/** Sending, receiving and installing snapshots, and backups. */
export { NoRoomError, SnapshotBusyError, SnapshotCorruptError, SnapshotSwapError } from "./errors.ts";
export type { SnapshotHeader } from "./format.ts";
export { IncomingStore, type IncomingStoreOptions } from "./incoming-store.ts";
export { type ReceivedState, StateReceiver, type StateReceiverOptions } from "./receiver.ts";
export { type CopiedRows, StateSource, type StateSourceOptions } from "./state-source.ts";
export { decideSwap, dropIncoming, finishSwap, prepareIncoming, prepareSwap, removeSpools, type SwapOutcome } from "./swap.ts";
