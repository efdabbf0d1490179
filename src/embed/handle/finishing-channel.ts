/**
 * Lets the long reads of `member.client` finish. A member closes its client first, which cancels
 * every call of that client.
 */
import { isLongRead } from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { CallContext, Channel } from "../../client/index.ts";

/** The same channel, but it does not cancel a long read once `isClosing` is true. */
export function finishingChannel(channel: Channel, isClosing: () => boolean): Channel {
  const shield = (context: CallContext): { readonly context: CallContext; release(): void } => {
    const { signal } = context;
    const own = new AbortController();
    const onAbort = (): void => void (isClosing() || own.abort(signal?.reason));
    if (signal?.aborted === true) own.abort(signal.reason);
    addAbortListener(signal, onAbort);
    return { context: { ...context, signal: own.signal }, release: () => removeAbortListener(signal, onAbort) };
  };
  return {
    ...channel,
    unary(method, request, context) {
      if (context.signal === undefined || !isLongRead(method, request)) return channel.unary(method, request, context);
      const shielded = shield(context);
      return channel.unary(method, request, shielded.context).finally(shielded.release);
    },
    async *stream(method, request, context) {
      const shielded = isLongRead(method, request) ? shield(context) : undefined;
      try {
        yield* channel.stream(method, request, shielded?.context ?? context);
      } finally {
        shielded?.release();
      }
    },
  };
}
