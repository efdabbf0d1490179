/** A client's TLS settings. Certificates and keys are PEM, as strings or bytes. */
export interface TlsOptions {
  /** The CA certificates to trust instead of the system's. */
  readonly ca?: string | Uint8Array | undefined;
  /** The client's own certificate and its key. */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  readonly passphrase?: string | undefined;
  /** The name that the server's certificate must have, if not the endpoint's. */
  readonly serverName?: string | undefined;
  /** If false, the server's certificate is not verified. The connection is still encrypted. */
  readonly rejectUnauthorized?: boolean | undefined;
  /**
   * Cluster secrets, from which the transport makes the certificates.
   * @internal
   */
  readonly secrets?: readonly string[] | undefined;
}
