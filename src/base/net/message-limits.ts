/** How much larger a gRPC message may be than the largest replicated request, as in etcd. */
export const MESSAGE_OVERHEAD_BYTES = 512 * 1024;

/** The maximum size of a gRPC message. */
export const MESSAGE_BYTES_MAX = 2 ** 31 - 1;
