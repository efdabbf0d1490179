/**
 * The socket's remote `address:port` in Go's format, or "" for a Unix socket. After the first read,
 * Node caches it for the lifetime of the socket object.
 */
export function remoteAddressOf(socket: { readonly remoteAddress?: string | undefined; readonly remotePort?: number | undefined }): string {
  const { remoteAddress, remotePort } = socket;
  if (remoteAddress === undefined) return "";
  return `${remoteAddress.includes(":") ? `[${remoteAddress}]` : remoteAddress}:${remotePort}`;
}
