/** Where a new member finds the initial cluster. */
export type Discovery =
  /**
   * Members register under `/_etcd/registry/<token>/` in a running etcd until the expected size is
   * reached.
   */
  | {
      readonly kind: "registry";
      readonly token: string;
      readonly endpoints: readonly string[];
      readonly dialTimeoutMs: number;
      readonly requestTimeoutMs: number;
      readonly credentials: { readonly username: string; readonly password: string } | undefined;
      /** Absolute paths. Only for endpoints with `https://`. */
      readonly tls: {
        readonly caFile: string | undefined;
        readonly certFile: string | undefined;
        readonly keyFile: string | undefined;
        readonly skipVerify: boolean;
      };
    }
  /** `_etcd-server[-ssl][-<serviceName>]._tcp.<domain>` */
  | { readonly kind: "dns"; readonly domain: string; readonly serviceName: string };
