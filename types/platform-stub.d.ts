/**
 * For tsconfig.pure.json, where Node's types are absent so that the pure roots cannot use them by
 * accident. `src/base/bytes/platform.ts` touches the platform in their stead; it is checked with the
 * real types by tsconfig.json.
 */
declare module "node:buffer" {
  // biome-ignore lint/suspicious/noExplicitAny: whatever platform.ts does with it is checked elsewhere.
  export type Buffer = any;
  export const Buffer: Buffer;
  export const isUtf8: Buffer;
}
declare module "node:zlib";
declare module "node:crypto";
declare module "node:fs";
declare module "node:process";
declare module "node:tls" {
  // biome-ignore lint/suspicious/noExplicitAny: as above, for `src/net/tls`.
  export type ConnectionOptions = any;
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  export type TLSSocket = any;
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  export const connect: any;
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  export const rootCertificates: any;
}
