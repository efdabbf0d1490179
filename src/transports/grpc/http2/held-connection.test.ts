import { Duplex } from "node:stream";
import { expect, it, vi } from "vitest";
import { ManualLoop } from "../../../../test/support/manual-loop.ts";
import { FrameType, PREFACE } from "./frame.ts";
import { HeldConnection } from "./held-connection.ts";

it("releases a probe whose request was buffered in pieces, with all its bytes", () => {
  const frame = (type: number): Buffer => Buffer.of(0, 0, 0, type, 0, 0, 0, 0, 0);
  const pieces = [Buffer.from(PREFACE), frame(FrameType.SETTINGS), frame(FrameType.HEADERS)];
  const socket = new Duplex({ read: () => undefined });
  for (const piece of pieces) socket.push(piece);
  const onReleased = vi.fn();
  new HeldConnection(socket, { clock: new ManualLoop().clock, onReleased, onStep: vi.fn(), onClosed: vi.fn() }).start();
  expect(onReleased).toHaveBeenCalledOnce();
  expect(socket.read()).toEqual(Buffer.concat(pieces));
});
