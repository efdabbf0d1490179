/** Why a call failed. Callers convert this to their own errors in `ConnectionOptions.failed`. */
export type Failure =
  /**
   * No connection was established, so nothing was sent. `cause` is undefined if the connection
   * closed without an error.
   */
  | { readonly kind: "unreachable"; readonly timedOut: boolean; readonly afterHandshake: boolean; readonly cause: Error | undefined }
  /** The call was not processed: the server rejected the stream, or the connection was closing. */
  | { readonly kind: "refused"; readonly cause: Error | undefined }
  /** The connection closed during the call. */
  | { readonly kind: "broken"; readonly cause: Error | undefined }
  /**
   * The server reset the stream with this HTTP/2 code. `answered` is true if it had sent headers.
   */
  | { readonly kind: "reset"; readonly code: number; readonly answered: boolean; readonly cause: Error | undefined }
  /** The server returned a gRPC error status. */
  | { readonly kind: "status"; readonly code: number; readonly message: string }
  /** The response came from something other than a gRPC server. */
  | { readonly kind: "http-status"; readonly status: number }
  | { readonly kind: "too-large"; readonly bytes: number; readonly bytesMax: number }
  | { readonly kind: "compressed" }
  | { readonly kind: "undecodable"; readonly typeName: string; readonly cause: unknown }
  /** The status was OK, but the last message was incomplete. */
  | { readonly kind: "cut-off" }
  /** The status was OK, but a unary call had no response message. */
  | { readonly kind: "unanswered" }
  /** The caller cancelled the call, with this signal or with `cancel`. */
  | { readonly kind: "canceled"; readonly signal: AbortSignal | undefined };
