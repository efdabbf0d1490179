/**
 * Sends a state to systemd's socket from this very process, because a unit's `NotifyAccess` is
 * usually "main".
 */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { connectDatagram } from "./datagram.ts";

const TOOL_MS_MAX = 5000;

/**
 * Rejects if sending fails. Without the optional package koffi it runs systemd-notify, which can
 * send on behalf of this process only as root.
 */
export async function notifySystemd(socket: string, state: string): Promise<void> {
  try {
    const connection = connectDatagram(socket);
    try {
      connection.send(state);
    } finally {
      connection.close();
    }
  } catch (error) {
    if ((error as { code?: unknown }).code !== "MODULE_NOT_FOUND") throw error;
    const environment = { ...process.env, NOTIFY_SOCKET: socket };
    try {
      await promisify(execFile)("systemd-notify", [state], { env: environment, timeout: TOOL_MS_MAX });
    } catch (failure) {
      throw new Error(`the package koffi is not installed, and systemd-notify failed: ${(failure as Error).message.trim()}`, {
        cause: failure,
      });
    }
  }
}
